#include "region/io/security/certificate.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>

#include <algorithm>

#include "crdt/base/ensure.h"
#include "region/io/security/access_rules.h"
#include "region/io/security/tls_stream.h"

namespace atolldb::region {
namespace {

constexpr BytesView kHttp = "\x08http/1.1\x08http/1.0";

// A browser that asks the Redis door for a page must not be able to make it obey a page's text.
int choose_protocol(SSL*, const unsigned char** chosen, unsigned char* size, const unsigned char* offered,
                    unsigned int offered_size, void* door) {
  if (door == nullptr) return SSL_TLSEXT_ERR_ALERT_FATAL;
  unsigned char* out = nullptr;
  const int found = SSL_select_next_proto(&out, size, reinterpret_cast<const unsigned char*>(kHttp.data()),
                                          static_cast<unsigned int>(kHttp.size()), offered, offered_size);
  *chosen = out;
  return found == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL;
}

// Any certificate proves a key. Whether the key authenticates a user is decided after the handshake.
int accept_any_client(X509_STORE_CTX*, void*) { return 1; }

std::shared_ptr<SSL_CTX> new_context(TlsDoor door, TlsVersion oldest) {
  static char http_door;
  std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_server_method()), SSL_CTX_free);
  SSL_CTX* const raw = context.get();
  const int version = oldest == TlsVersion::v1_2 ? TLS1_2_VERSION : TLS1_3_VERSION;
  // Tickets would outlive the rights of their users. X25519 takes a tenth of what P-384 does.
  ensure(raw != nullptr && SSL_CTX_set_min_proto_version(raw, version) &&
             SSL_CTX_set_cipher_list(raw, "ECDHE+AESGCM:ECDHE+CHACHA20") && SSL_CTX_set_num_tickets(raw, 0) &&
             SSL_CTX_set1_groups_list(raw, "X25519:P-256:P-384") &&
             SSL_CTX_set_ciphersuites(
                 raw, "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_256_GCM_SHA384"),
         "OpenSSL has TLS 1.3");
  // The quickest of what the client has; machines without instructions for AES put ChaCha20 first.
  SSL_CTX_set_options(raw, SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
  // A renegotiation of TLS 1.2 would run a handshake on the protocol loop.
  SSL_CTX_set_options(raw, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
  SSL_CTX_set_session_cache_mode(raw, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_read_ahead(raw, 1);  // a record's head and body in one piece
  SSL_CTX_set_cert_verify_callback(raw, accept_any_client, nullptr);
  SSL_CTX_set_alpn_select_cb(raw, choose_protocol, door == TlsDoor::http ? &http_door : nullptr);
  return context;
}

bool use_chain(SSL_CTX* context, const CertificateChain& chain) {
  const auto& all = chain.certificates;
  const auto add = [&](const auto& one) { return SSL_CTX_add1_chain_cert(context, one.get()) == 1; };
  return SSL_CTX_use_certificate(context, all.front().get()) == 1 &&
         std::all_of(all.begin() + 1, all.end(), add);
}

}  // namespace

Result<Certificate> parse_certificate(const PemFile& chain, const PemFile& key, TlsVersion oldest) {
  const auto parsed = parse_chain(chain);
  if (!parsed) return parsed.error();
  const auto private_key = parse_private_key(key);
  if (!private_key) return private_key.error();
  if (X509_check_private_key(parsed->certificates.front().get(), private_key->get()) != 1)
    return {Errc::invalid, key.path + ": found another certificate's key, expected that of " + chain.path};
  Certificate out{new_context(TlsDoor::resp, oldest), new_context(TlsDoor::http, oldest), parsed->validity,
                  names_of(parsed->certificates.front().get())};
  for (const auto& context : {out.resp, out.http})
    if (!use_chain(context.get(), *parsed) || SSL_CTX_use_PrivateKey(context.get(), private_key->get()) != 1)
      return {Errc::invalid, chain.path + ": found a certificate that OpenSSL does not accept (" +
                                 tls_problem() + "), expected one with a current type of key and signature"};
  return out;
}

Result<Certificate> read_certificate(const std::string& chain, const std::string& key, TlsVersion oldest) {
  const auto chain_file = read_pem(chain, "certificate");
  if (!chain_file) return chain_file.error();
  const auto key_file = read_pem(key, "certificate's key");
  if (!key_file) return key_file.error();
  return parse_certificate(*chain_file, *key_file, oldest);
}

ClientCertificate client_certificate(const ssl_st* session) {
  const X509* certificate = SSL_get0_peer_certificate(session);
  const Bytes key = certificate == nullptr ? Bytes() : public_key_der(certificate);
  if (key.empty()) return {};
  return {sha256_of(key), validity_of(certificate).value_or(Validity{0, 0}).ends_s};
}

}  // namespace atolldb::region
