#include "tools/atoll/joining/token_holder.h"

#include <zmq.h>

#include <array>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/first_contact.h"
#include "topology/names.h"

namespace atolldb::tools {
namespace {

constexpr Duration kClaimEvery = Duration::millis(200);
// A claim fails if the nodes agree on no revision for this long. Many machines may claim in turn.
constexpr Duration kClaimStallMax = Duration::seconds(30);
constexpr size_t kChallengeBytes = 16;

Result<region::JoinReply> present_token(const TokenHolder& holder, bool claims) {
  const auto challenge = random_hex(kChallengeBytes);
  if (!challenge) return challenge.error();
  const auto sealed = region::seal(region::JoinRequest{holder.node_key.public_key, claims, *challenge},
                                   holder.token.secret_key, holder.token.cluster_key);
  if (!sealed) return sealed.error();
  const auto response = call_address(holder.contact, {}, {.op = region::Op::join, .value = *sealed});
  if (!response) return response.error();
  if (response->outcome != region::Outcome::done)
    return {response->code, holder.contact.text() + ": " + response->message};
  const auto box = region::decode_join_box(response->value);
  if (box && box->sender == holder.token.cluster_key)
    if (auto reply = open_join_reply(*box, holder.node_key.secret_key);
        reply && reply->challenge == *challenge)
      return reply;
  return {Errc::refused, holder.contact.text() + " did not prove that it belongs to cluster " +
                             holder.token.cluster + ". Check the address"};
}

}  // namespace

std::string TokenHolder::token_key() const {
  std::array<char, topology::kPublicKeyBytes + 1> key{};
  ensure(zmq_curve_public(key.data(), token.secret_key.c_str()) == 0, "a parsed token has a valid key");
  return key.data();
}

Result<region::JoinReply> TokenHolder::preview() const { return present_token(*this, false); }

Result<region::JoinReply> TokenHolder::claim() const {
  uint64_t number = 0;
  for (Instant progressed = monotonic_now();; sleep_for(kClaimEvery)) {
    auto reply = present_token(*this, true);
    if (!reply || !reply->secrets.token_secret.empty() || reply->revision.file.find(token.extra) != nullptr)
      return reply;
    if (std::exchange(number, reply->revision.number) != reply->revision.number) progressed = monotonic_now();
    if (monotonic_now() - progressed > kClaimStallMax)
      return {Errc::unavailable, "the nodes did not agree to admit this machine" +
                                     (reply->obstacle.empty() ? "" : ": " + reply->obstacle) +
                                     ". Check `atoll status`, and repeat this command with the same token"};
  }
}

}  // namespace atolldb::tools
