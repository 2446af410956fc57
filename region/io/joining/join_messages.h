#pragma once
// The request and the reply of Op::join (docs/internals/formats/join.md). Both travel over the client port
// that needs no key. All keys are in Z85.
//
// A machine that has left the cluster still knows the cluster's secret key, and could make and open any
// crypto_box that involves that key. The token therefore signs the request, and the reply is sealed to the
// new node's key before the cluster's key authenticates it.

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
  void fields(auto& io) { io(node_key, claims, challenge); }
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
  void fields(auto& io) {
    io(challenge, revision, settings.text, settings.users, secrets.token_secret, secrets.users, obstacle);
  }
};

// Anybody can read the two public keys.
struct JoinEnvelope {
  std::string sender, receiver;
  Bytes body;
  void fields(auto& io) { io(sender, receiver, body); }
};
Result<JoinEnvelope> decode_join_envelope(BytesView bytes);

// Returns the public key by which an invitation names its token. Requires a well-formed secret.
std::string public_key_of_token(const std::string& token_secret);

// These return an encoded JoinEnvelope. seal() fails with Errc::invalid if a key is malformed.
Bytes sign(const JoinRequest& request, const std::string& token_secret, const std::string& cluster_key);
Result<Bytes> seal(const JoinReply& reply, const std::string& cluster_secret, const std::string& node_key);

// Success proves that the holder of `envelope.sender` has made the message.
Result<JoinRequest> open_join_request(const JoinEnvelope& envelope);
Result<JoinReply> open_join_reply(const JoinEnvelope& envelope, const std::string& node_secret);

}  // namespace atolldb::region
