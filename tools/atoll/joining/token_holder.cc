#include "tools/atoll/joining/token_holder.h"

#include <utility>

#include "region/request/refusals.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/first_contact.h"

namespace atolldb::tools {
namespace {

constexpr Duration kClaimEvery = Duration::millis(200);
// A claim fails if the nodes agree on no revision for this long. Many machines may claim in turn.
constexpr Duration kClaimStallMax = Duration::seconds(30);
constexpr size_t kChallengeBytes = 16;

Result<region::JoinReply> present_token(const TokenHolder& holder, bool claims) {
  const auto challenge = random_hex(kChallengeBytes);
  if (!challenge) return challenge.error();
  const Bytes request = region::sign(region::JoinRequest{holder.node_key.public_key, claims, *challenge},
                                     holder.token.secret_key, holder.token.cluster_key);
  const auto response = call_address(holder.contact, {}, {.op = region::Op::join, .value = request});
  if (!response) return response.error();
  if (region::is_unknown_operation(*response))
    return {
        Errc::version,
        holder.contact.text() +
            " runs a version without join tokens, so it has not made this token. Name a node of cluster " +
            holder.token.cluster};
  if (response->outcome != region::Outcome::done)
    return {response->code, holder.contact.text() + ": " + response->message};
  const auto envelope = region::decode_join_envelope(response->value);
  if (envelope && envelope->sender == holder.token.cluster_key)
    if (auto reply = open_join_reply(*envelope, holder.node_key.secret_key);
        reply && reply->challenge == *challenge)
      return reply;
  return {Errc::refused, holder.contact.text() + " did not prove that it belongs to cluster " +
                             holder.token.cluster + ". Check the address"};
}

}  // namespace

std::string TokenHolder::token_key() const { return region::public_key_of_token(token.secret_key); }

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
