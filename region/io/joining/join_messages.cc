#include "region/io/joining/join_messages.h"

#include <sodium.h>
#include <zmq.h>

#include <array>
#include <optional>

#include "region/request/versioned.h"
#include "topology/names.h"

namespace atolldb::region {

template <typename Io>
void fields(Io& io, JoinRequest& m) {
  io(m.node_key, m.claims, m.challenge);
}
template <typename Io>
void fields(Io& io, JoinReply& m) {
  io(m.challenge, m.revision, m.settings.text, m.settings.users, m.secrets.token_secret, m.secrets.users,
     m.obstacle);
}
template <typename Io>
void fields(Io& io, JoinBox& m) {
  io(m.sender, m.receiver, m.nonce, m.ciphertext);
}

namespace {

// The numbers differ, so that no message can be taken for another kind.
constexpr uint8_t kJoinBoxType = 1, kJoinRequestType = 2, kJoinReplyType = 3;

using BoxKey = std::array<unsigned char, crypto_box_PUBLICKEYBYTES>;

std::optional<BoxKey> box_key_of(const std::string& text) {
  BoxKey key{};
  if (!topology::is_public_key(text) || zmq_z85_decode(key.data(), text.c_str()) == nullptr)
    return std::nullopt;
  return key;
}

unsigned char* box_output(Bytes& bytes) { return reinterpret_cast<unsigned char*>(bytes.data()); }
const unsigned char* box_input(BytesView bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}

Result<Bytes> seal_box(BytesView plain, const std::string& secret, const std::string& receiver) {
  const Error malformed{Errc::invalid, "found a malformed key, expected a CURVE key"};
  const auto from = box_key_of(secret), to = box_key_of(receiver);
  std::array<char, topology::kPublicKeyBytes + 1> sender{};
  if (!from || !to || sodium_init() < 0 || zmq_curve_public(sender.data(), secret.c_str()) != 0)
    return malformed;
  JoinBox box{sender.data(), receiver, Bytes(crypto_box_NONCEBYTES, '\0'),
              Bytes(plain.size() + crypto_box_MACBYTES, '\0')};
  randombytes_buf(box.nonce.data(), box.nonce.size());
  if (crypto_box_easy(box_output(box.ciphertext), box_input(plain), plain.size(), box_input(box.nonce),
                      to->data(), from->data()) != 0)
    return malformed;
  return encode_versioned(kJoinBoxType, box);
}

template <typename Message>
Result<Message> open_box(uint8_t type, const JoinBox& box, const std::string& secret) {
  const Error forged{Errc::forbidden, "the message of the join is not authentic"};
  const auto from = box_key_of(box.sender), to = box_key_of(secret);
  if (!from || !to || sodium_init() < 0 || box.nonce.size() != crypto_box_NONCEBYTES ||
      box.ciphertext.size() < crypto_box_MACBYTES)
    return forged;
  Bytes plain(box.ciphertext.size() - crypto_box_MACBYTES, '\0');
  if (crypto_box_open_easy(box_output(plain), box_input(box.ciphertext), box.ciphertext.size(),
                           box_input(box.nonce), from->data(), to->data()) != 0)
    return forged;
  return decode_versioned<Message>(type, plain, "the message of the join");
}

}  // namespace

Result<JoinBox> decode_join_box(BytesView bytes) {
  return decode_versioned<JoinBox>(kJoinBoxType, bytes, "the message of the join");
}

Result<Bytes> seal(const JoinRequest& request, const std::string& token_secret,
                   const std::string& cluster_key) {
  return seal_box(encode_versioned(kJoinRequestType, request), token_secret, cluster_key);
}

Result<Bytes> seal(const JoinReply& reply, const std::string& cluster_secret, const std::string& node_key) {
  return seal_box(encode_versioned(kJoinReplyType, reply), cluster_secret, node_key);
}

Result<JoinRequest> open_join_request(const JoinBox& box, const std::string& cluster_secret) {
  return open_box<JoinRequest>(kJoinRequestType, box, cluster_secret);
}

Result<JoinReply> open_join_reply(const JoinBox& box, const std::string& node_secret) {
  return open_box<JoinReply>(kJoinReplyType, box, node_secret);
}

}  // namespace atolldb::region
