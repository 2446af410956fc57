#pragma once
// The certificate that a node shows to Redis and HTTP clients, and what it takes from theirs. A client's
// certificate is no more than a public key that its owner has proved to hold: who signed it, and which names
// it has, does not count, so that there is no authority to run, to trust, or to lose.

#include <openssl/types.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"
#include "region/io/security/pem.h"

namespace atolldb::region {

enum class TlsDoor : uint8_t { resp, http };
enum class TlsVersion : uint8_t { v1_2, v1_3 };

struct Certificate {
  std::shared_ptr<ssl_ctx_st> resp, http;  // the same but for the protocol that clients may ask for (ALPN)
  Validity validity;                       // of the whole chain, because clients check every certificate
  std::vector<std::string> names;          // see names_of()
  const std::shared_ptr<ssl_ctx_st>& of(TlsDoor door) const { return door == TlsDoor::resp ? resp : http; }
};

// `chain` holds the node's certificate and those of intermediate authorities, and `key` its private key.
// Errc::invalid: a file holds something else, or the two do not belong together.
Result<Certificate> parse_certificate(const PemFile& chain, const PemFile& key, TlsVersion oldest);
// Reads both files and parses them. Errc::io: a file cannot be read.
Result<Certificate> read_certificate(const std::string& chain, const std::string& key,
                                     TlsVersion oldest = TlsVersion::v1_3);

// The certificate that a client has shown in its handshake.
struct ClientCertificate {
  // The SHA-256 of the public key, which a user's secret has after kCertificateSecret. It is what
  // `openssl x509 -pubkey -noout | openssl pkey -pubin -outform der | sha256sum` prints. Empty: none was
  // shown.
  std::string digest;
  int64_t ends_s = 0;  // since 1970; 0 if a date is malformed

  bool has_expired(int64_t now_s) const { return !digest.empty() && now_s >= ends_s; }
  // An expired certificate authenticates nobody, but its client may still use a password.
  std::string_view digest_at(int64_t now_s) const { return has_expired(now_s) ? std::string_view() : digest; }
};
ClientCertificate client_certificate(const ssl_st* session);

}  // namespace atolldb::region
