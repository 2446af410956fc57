#pragma once
// Certificates for Redis and HTTP clients: made for a cluster on this machine, and read for users who sign in
// by one.

#include <string>

#include "crdt/base/result.h"

namespace atolldb::tools {

struct CertificateText {
  std::string certificate, key;  // PEM
};
// Signed by itself, for clients on this machine: localhost, 127.0.0.1 and ::1. Good for ten years.
Result<CertificateText> make_local_certificate();

// The secret of a user who signs in by the certificate in this file.
Result<std::string> secret_of_certificate(const std::string& path);

}  // namespace atolldb::tools
