#include "region/io/ring/ring_session.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/ssl.h>
#include <zmq.h>

#include <cstring>

#include "crdt/base/big_endian.h"
#include "crdt/base/ensure.h"
#include "region/io/config/hmac.h"
#include "wan/io/curve_keys.h"

namespace atolldb::region {
namespace {

constexpr char kIdentityVersion = 1;
constexpr size_t kIdentityBytes = 5;                    // version, who connects, to whom
constexpr unsigned char kCipherSuite[] = {0x13, 0x01};  // TLS_AES_128_GCM_SHA256

using CurveKey = std::array<unsigned char, wan::kCurveKeyBytes>;

CurveKey decoded(const std::string& text) {
  CurveKey key{};
  ensure(text.size() == wan::kCurveKeyCharacters && zmq_z85_decode(key.data(), text.c_str()) != nullptr,
         "a node's keys were checked");
  return key;
}

struct KeyEnd {
  void operator()(EVP_PKEY* key) const { EVP_PKEY_free(key); }
  void operator()(EVP_PKEY_CTX* context) const { EVP_PKEY_CTX_free(context); }
};
using AgreementKey = std::unique_ptr<EVP_PKEY, KeyEnd>;

// Empty: the public key is none that anything can be agreed on with.
Bytes agreed(const AgreementKey& secret, const CurveKey& other) {
  const AgreementKey peer(EVP_PKEY_new_raw_public_key(EVP_PKEY_X25519, nullptr, other.data(), other.size()));
  const std::unique_ptr<EVP_PKEY_CTX, KeyEnd> context(EVP_PKEY_CTX_new(secret.get(), nullptr));
  Bytes out(wan::kCurveKeyBytes, '\0');
  size_t size = out.size();
  const bool made = peer && context && EVP_PKEY_derive_init(context.get()) > 0 &&
                    EVP_PKEY_derive_set_peer(context.get(), peer.get()) > 0 &&
                    EVP_PKEY_derive(context.get(), reinterpret_cast<unsigned char*>(out.data()), &size) > 0;
  return made ? out : Bytes();
}

RingKeys::Key key_for(BytesView secret, const std::string& cluster, const topology::Node& from,
                      const topology::Node& to) {
  return hmac(secret, "atoll ring key 1\n" + cluster + "\n" + from.public_key + "\n" + to.public_key);
}

Bytes identity_of(NodeNumber from, NodeNumber to) {
  Bytes out(1, kIdentityVersion);
  append_big_endian(out, raw(from), 2);
  append_big_endian(out, raw(to), 2);
  return out;
}

SSL_SESSION* session_with(SSL* ssl, const RingKeys::Key& key) {
  SSL_SESSION* session = SSL_SESSION_new();
  const SSL_CIPHER* cipher = SSL_CIPHER_find(ssl, kCipherSuite);
  ensure(session != nullptr && cipher != nullptr &&
             SSL_SESSION_set1_master_key(session, key.data(), key.size()) &&
             SSL_SESSION_set_cipher(session, cipher) &&
             SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION),
         "OpenSSL takes a pre-shared key");
  return session;
}

// A handshake that fails over its shared key: here, or there, which sends an alert.
bool is_about_keys(unsigned long error) {
  const int reason = ERR_GET_REASON(error);
  return reason == SSL_R_BINDER_DOES_NOT_VERIFY || reason > SSL_AD_REASON_OFFSET;
}

std::string openssl_problem(bool open) {
  const std::string reason = tls_problem();
  if (reason.empty()) return "the connection broke off";
  return !open && is_about_keys(ERR_peek_last_error()) ? reason + ": their topologies or keys differ"
                                                       : reason;
}

}  // namespace

// What OpenSSL calls, with the session that it is about.
struct RingCallbacks {
  static RingSession& of(const SSL* ssl) { return *static_cast<RingSession*>(SSL_get_ex_data(ssl, index())); }
  static int index() {
    static const int kIndex = SSL_get_ex_new_index(0, nullptr, nullptr, nullptr, nullptr);
    return kIndex;
  }

  static int name_key(SSL* ssl, const EVP_MD*, const unsigned char** identity, size_t* size,
                      SSL_SESSION** session) {
    RingSession& own = of(ssl);
    *identity = reinterpret_cast<const unsigned char*>(own.identity_.data());
    *size = own.identity_.size();
    *session = session_with(ssl, own.keys_.find(own.peer_)->connecting);
    return 1;
  }

  static int find_key(SSL* ssl, const unsigned char* identity, size_t size, SSL_SESSION** session) {
    RingSession& own = of(ssl);
    *session = nullptr;
    const BytesView name(reinterpret_cast<const char*>(identity), size);
    if (name.size() != kIdentityBytes || name[0] != kIdentityVersion) {
      own.problem_ = "it does not say which node it is";
      return 1;
    }
    own.peer_ = NodeNumber{static_cast<uint16_t>(read_big_endian(name.substr(1, 2)))};
    const auto to = static_cast<uint16_t>(read_big_endian(name.substr(3, 2)));
    const RingKeys::Pair* pair = own.keys_.find(own.peer_);
    if (to != raw(own.keys_.self()))
      own.problem_ = "it looks for node " + std::to_string(to);
    else if (pair == nullptr)
      own.problem_ = "the topology has no other node " + std::to_string(raw(own.peer_)) + " in this region";
    else
      *session = session_with(ssl, pair->listening);
    return 1;
  }
};

void RingKeys::ContextEnd::operator()(ssl_ctx_st* context) const { SSL_CTX_free(context); }

RingKeys::RingKeys(const topology::Topology& topology, const topology::Node& self,
                   const std::string& secret_key)
    : self_(self.number), context_(SSL_CTX_new(TLS_method())) {
  adopt(topology, self, secret_key);
  SSL_CTX* const context = context_.get();
  ensure(context != nullptr && SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) &&
             SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256") &&
             SSL_CTX_set_num_tickets(context, 0),
         "OpenSSL has TLS 1.3");
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_psk_use_session_callback(context, RingCallbacks::name_key);
  SSL_CTX_set_psk_find_session_callback(context, RingCallbacks::find_key);
}

void RingKeys::adopt(const topology::Topology& topology, const topology::Node& self,
                     const std::string& secret_key) {
  pairs_.clear();
  CurveKey own = decoded(secret_key);
  const AgreementKey secret(EVP_PKEY_new_raw_private_key(EVP_PKEY_X25519, nullptr, own.data(), own.size()));
  OPENSSL_cleanse(own.data(), own.size());
  for (const topology::Node& node : topology.nodes) {
    if (node.region != self.region || node.number == self.number) continue;
    Bytes shared = agreed(secret, decoded(node.public_key));
    if (shared.empty()) continue;
    pairs_[node.number] = {key_for(shared, topology.cluster, self, node),
                           key_for(shared, topology.cluster, node, self)};
    OPENSSL_cleanse(shared.data(), shared.size());
  }
}

const RingKeys::Pair* RingKeys::find(NodeNumber peer) const {
  const auto found = pairs_.find(peer);
  return found == pairs_.end() ? nullptr : &found->second;
}

RingSession::RingSession(const RingKeys& keys, NodeNumber to, TlsStream::Part part)
    : keys_(keys), peer_(to), stream_(keys.context(), part) {
  SSL* const session = stream_.session();
  ensure(SSL_set_ex_data(session, RingCallbacks::index(), this), "OpenSSL has memory");
  if (part == TlsStream::Part::connects)
    SSL_set_verify(session, SSL_VERIFY_PEER, nullptr);  // nobody signs for anybody: no certificate passes
}

RingSession::RingSession(const RingKeys& keys) : RingSession(keys, NodeNumber{}, TlsStream::Part::listens) {}

RingSession::RingSession(const RingKeys& keys, NodeNumber to)
    : RingSession(keys, to, TlsStream::Part::connects) {
  ensure(keys.find(to) != nullptr, "a ring's connection goes to a node of the region");
  identity_ = identity_of(keys.self(), to);
  go_on();
}

RingSession::~RingSession() = default;

void RingSession::go_on() {
  if (!stream_.shake()) return note();
  // Without the shared key OpenSSL would take a certificate, and anybody can have one.
  if (SSL_session_reused(stream_.session()) == 1)
    open_ = true;
  else
    problem_ = "it does not have the key that goes with the topology";
}

// Keeps the first reason: what OpenSSL says after a callback has refused somebody is about certificates.
void RingSession::note() {
  if ((!stream_.has_failed() && !stream_.has_ended()) || broken()) return;
  // A key that differs ends the handshake with another alert.
  unknown_there_ = !open_ && ERR_GET_REASON(ERR_peek_last_error()) == SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE;
  problem_ = openssl_problem(open_);
}

size_t RingSession::read(char* to, size_t size) {
  if (broken()) return 0;
  if (!open_) go_on();
  if (!open_) return 0;
  const size_t got = stream_.read(to, size);
  if (got == 0) note();
  return got;
}

void RingSession::write(BytesView plain) {
  ensure(open_, "nothing is said before both have proved who they are");
  stream_.write(plain);
  note();
}

}  // namespace atolldb::region
