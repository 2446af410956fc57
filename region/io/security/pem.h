#pragma once
// Certificates and keys in PEM files, for the node and for `atoll access`. The files come from people and
// from renewal tools, so every function validates its input and names the cause of a failure.

#include <openssl/types.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"

namespace atolldb::region {

struct PemFile {
  std::string path;  // for messages
  Bytes text;
};

// `what` names the content in messages, such as "certificate". Errc::io: the file cannot be read.
// Errc::invalid: it is not a regular file, or it is larger than 1 MiB.
Result<PemFile> read_pem(const std::string& path, const char* what);

// The period in which certificates are valid, in seconds since 1970.
struct Validity {
  int64_t begins_s = INT64_MIN, ends_s = INT64_MAX;
};

struct CertificateChain {
  std::vector<std::shared_ptr<X509>> certificates;  // at least one, in the order of the file
  Validity validity;                                // the period in which all of them are valid
};

// Errc::invalid: the file holds no certificate, a damaged certificate, or a malformed date.
Result<CertificateChain> parse_chain(const PemFile& file);
// Errc::invalid: the file holds no private key, or the key is protected by a password.
Result<std::shared_ptr<EVP_PKEY>> parse_private_key(const PemFile& file);

// Returns nothing if one of the certificate's dates is malformed.
std::optional<Validity> validity_of(const X509* certificate);
// Returns whether a client that connects to this host name or IP address accepts the names in the
// certificate.
bool names_host(X509* certificate, const std::string& host);
// Returns the host names and IP addresses that the certificate is for. A name may begin with a wildcard.
// The subject's common name counts only if the certificate has no alternative names.
std::vector<std::string> names_of(const X509* certificate);
// Returns whether some host name or address matches a name in each of the two lists.
bool share_a_name(const std::vector<std::string>& some, const std::vector<std::string>& others);
// The certificate's public key in DER; empty if OpenSSL cannot encode it.
Bytes public_key_der(const X509* certificate);

}  // namespace atolldb::region
