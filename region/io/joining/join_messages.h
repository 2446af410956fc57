#pragma once
// The request and the reply of Op::join (docs/internals/formats/join.md). Both travel over the client port
// that needs no key, inside libsodium's crypto_box. The request is boxed from the token's key to the
// cluster's key. The reply is boxed from the cluster's key to the new node's key, so neither a copy of the
// token nor a replayed request opens the reply. All keys are CURVE keys in Z85.

#include <cstdint>
#include <string>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "topology/revision.h"

namespace atolldb::region {

// While a data directory has a file of this name, its node uses that topology file and waits to be added.
inline constexpr const char* kJoiningFile = "joining.toml";

struct JoinRequest {
  std::string node_key;  // The machine's node has this public key.
  bool claims = false;   // Without a claim, the request changes nothing and gets no secrets.
  Bytes challenge;       // The reply repeats these random bytes.
};

enum class JoinUsers : uint8_t { none, file, cluster };

struct SharedSettings {
  std::string text;  // the settings file of the node that answers
  JoinUsers users = JoinUsers::none;
};

struct SharedSecrets {
  Bytes token_secret;
  Bytes users;  // the text of the users file, or the cluster's encoded users
};

struct JoinReply {
  Bytes challenge;
  topology::Revision revision;
  SharedSettings settings;
  SharedSecrets secrets;  // These are empty until the nodes have agreed on the machine's claim.
  std::string obstacle;   // This says why the nodes cannot agree at the moment.
};

// Anybody can read the two public keys.
struct JoinBox {
  std::string sender, receiver;
  Bytes nonce, ciphertext;
};
Result<JoinBox> decode_join_box(BytesView bytes);

// These return an encoded JoinBox. They fail with Errc::invalid if a key is malformed.
Result<Bytes> seal(const JoinRequest& request, const std::string& token_secret,
                   const std::string& cluster_key);
Result<Bytes> seal(const JoinReply& reply, const std::string& cluster_secret, const std::string& node_key);

// Success proves that the holder of `box.sender` has made the box.
Result<JoinRequest> open_join_request(const JoinBox& box, const std::string& cluster_secret);
Result<JoinReply> open_join_reply(const JoinBox& box, const std::string& node_secret);

}  // namespace atolldb::region
