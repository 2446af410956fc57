#include "region/io/joining/join_messages.h"

#include <sodium.h>
#include <zmq.h>

#include <array>
#include <optional>

#include "crdt/base/ensure.h"
#include "region/request/versioned.h"
#include "topology/names.h"

namespace atolldb::region {

namespace {

// The numbers differ, so that no message can be taken for another kind.
constexpr uint8_t kJoinEnvelopeType = 1, kJoinRequestType = 2, kJoinReplyType = 3;
constexpr const char* kJoinMessage = "the message of the join";
constexpr size_t kBoxHeadBytes = crypto_box_NONCEBYTES + crypto_box_MACBYTES;

using BoxKey = std::array<unsigned char, crypto_box_PUBLICKEYBYTES>;

std::optional<BoxKey> box_key_of(const std::string& text) {
  ensure(sodium_init() >= 0, "libsodium starts");
  BoxKey key{};
  if (!topology::is_public_key(text) || zmq_z85_decode(key.data(), text.c_str()) == nullptr)
    return std::nullopt;
  return key;
}

unsigned char* box_output(Bytes& bytes) { return reinterpret_cast<unsigned char*>(bytes.data()); }
const unsigned char* box_input(BytesView bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}

std::string box_key_text(const BoxKey& key) {
  std::array<char, topology::kPublicKeyBytes + 1> text{};
  return zmq_z85_encode(text.data(), key.data(), key.size());
}

BoxKey public_box_key(const BoxKey& secret) {
  BoxKey key{};
  crypto_scalarmult_base(key.data(), secret.data());
  return key;
}

struct TokenSigner {
  explicit TokenSigner(const std::string& token_secret) {
    const auto seed = box_key_of(token_secret);
    ensure(seed.has_value(), "a token's secret was checked");
    crypto_sign_seed_keypair(public_key.data(), secret_key.data(), seed->data());
  }
  BoxKey public_key{};
  std::array<unsigned char, crypto_sign_SECRETKEYBYTES> secret_key{};
};

Error forged_join_message() { return {Errc::forbidden, std::string(kJoinMessage) + " is not authentic"}; }

}  // namespace

Result<JoinEnvelope> decode_join_envelope(BytesView bytes) {
  return decode_versioned<JoinEnvelope>(kJoinEnvelopeType, bytes, kJoinMessage);
}

std::string public_key_of_token(const std::string& token_secret) {
  return box_key_text(TokenSigner(token_secret).public_key);
}

Bytes sign(const JoinRequest& request, const std::string& token_secret, const std::string& cluster_key) {
  const TokenSigner signer(token_secret);
  const Bytes plain = encode_versioned(kJoinRequestType, request);
  Bytes body(crypto_sign_BYTES + plain.size(), '\0');
  crypto_sign(box_output(body), nullptr, box_input(plain), plain.size(), signer.secret_key.data());
  return encode_versioned(kJoinEnvelopeType,
                          JoinEnvelope{box_key_text(signer.public_key), cluster_key, body});
}

Result<JoinRequest> open_join_request(const JoinEnvelope& envelope) {
  const auto token = box_key_of(envelope.sender);
  if (!token || envelope.body.size() < crypto_sign_BYTES) return forged_join_message();
  const BytesView plain = BytesView(envelope.body).substr(crypto_sign_BYTES);
  if (crypto_sign_verify_detached(box_input(envelope.body), box_input(plain), plain.size(), token->data()) !=
      0)
    return forged_join_message();
  return decode_versioned<JoinRequest>(kJoinRequestType, plain, kJoinMessage);
}

Result<Bytes> seal(const JoinReply& reply, const std::string& cluster_secret, const std::string& node_key) {
  const auto from = box_key_of(cluster_secret), to = box_key_of(node_key);
  const Bytes plain = encode_versioned(kJoinReplyType, reply);
  Bytes sealed(crypto_box_SEALBYTES + plain.size(), '\0'), body(kBoxHeadBytes + sealed.size(), '\0');
  randombytes_buf(body.data(), crypto_box_NONCEBYTES);
  if (!from || !to || crypto_box_seal(box_output(sealed), box_input(plain), plain.size(), to->data()) != 0 ||
      crypto_box_easy(box_output(body) + crypto_box_NONCEBYTES, box_input(sealed), sealed.size(),
                      box_input(body), to->data(), from->data()) != 0)
    return {Errc::invalid, "found a malformed key, expected a CURVE key"};
  return encode_versioned(kJoinEnvelopeType,
                          JoinEnvelope{box_key_text(public_box_key(*from)), node_key, body});
}

Result<JoinReply> open_join_reply(const JoinEnvelope& envelope, const std::string& node_secret) {
  const auto from = box_key_of(envelope.sender), to = box_key_of(node_secret);
  const BytesView body = envelope.body;
  if (!from || !to || body.size() < kBoxHeadBytes + crypto_box_SEALBYTES) return forged_join_message();
  const BytesView box = body.substr(crypto_box_NONCEBYTES);
  Bytes sealed(body.size() - kBoxHeadBytes, '\0'), plain(sealed.size() - crypto_box_SEALBYTES, '\0');
  if (crypto_box_open_easy(box_output(sealed), box_input(box), box.size(), box_input(body), from->data(),
                           to->data()) != 0 ||
      crypto_box_seal_open(box_output(plain), box_input(sealed), sealed.size(), public_box_key(*to).data(),
                           to->data()) != 0)
    return forged_join_message();
  return decode_versioned<JoinReply>(kJoinReplyType, plain, kJoinMessage);
}

}  // namespace atolldb::region
