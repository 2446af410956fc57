// A node with an invitation gets the input as a join request, first as it is and then signed with the token.
// The node reads its secrets only for the machine whose claim it has recorded.

#include <sodium.h>

#include <array>

#include "region/io/joining/join_handler.h"
#include "region/request/versioned.h"
#include "tests/fuzz/input.h"
#include "tools/atoll/connect/dev_layout.h"
#include "topology/joining/invitations.h"

namespace {

using namespace atolldb;
using namespace atolldb::region;

const std::string kZeroKey(40, '0'), kClaimant(40, '1');

struct SignedInput : JoinEnvelope {
  void fields(auto& io) { io(sender, receiver, body); }
};

Bytes signed_with_token(const uint8_t* data, size_t size) {
  SignedInput envelope{{public_key_of_token(kZeroKey), kZeroKey, Bytes(crypto_sign_BYTES + size, '\0')}};
  std::array<unsigned char, crypto_sign_SECRETKEYBYTES> seed{}, public_key{}, secret_key{};
  crypto_sign_seed_keypair(public_key.data(), secret_key.data(), seed.data());
  crypto_sign(reinterpret_cast<unsigned char*>(envelope.body.data()), nullptr, data, size, secret_key.data());
  return encode_versioned(1, envelope);
}

void answer(BytesView message, const std::string& claimant) {
  static const topology::Topology file = tools::make_topology({});
  static const std::string token = public_key_of_token(kZeroKey);
  topology::Revision now(file);
  now.invitations.push_back({.name = "eu-9",
                             .region = "eu",
                             .number = NodeNumber{99},
                             .expires_ms = 1000,
                             .token_key = token,
                             .node_key = claimant});
  const auto secrets = [&] {
    fuzz::check(!claimant.empty() && message.find(claimant) != BytesView::npos,
                "only the claimant gets secrets");
    return SharedSecrets{};
  };
  const JoinHandler handler{kZeroKey, kZeroKey, [] { return SharedSettings{}; }, secrets};
  (void)handler(message, now, 0, [&](const topology::Revision&) {
    fuzz::check(claimant.empty(), "an invitation is claimed once");
    return std::string();
  });
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const BytesView bytes = fuzz::Input(data, size).rest();
  if (const auto envelope = decode_join_envelope(bytes)) (void)open_join_reply(*envelope, kZeroKey);
  for (const Bytes& message : {Bytes(bytes), signed_with_token(data, size)})
    for (const std::string& claimant : {std::string(), kClaimant}) answer(message, claimant);
  return 0;
}
