#pragma once
// An access key for S3, and the forms in which programs and servers hand out such a key.

#include <cstdint>
#include <string>
#include <string_view>

#include "crdt/base/result.h"

namespace atolldb::tools::backup {

struct AwsCredentials {
  std::string key_id, secret, token = {};
  uint64_t expires_ms = 0;  // This is 0 if no expiry time is known.
  std::string origin = {};  // This text names the source for messages, as in "the profile shop".

  // Fails unless the key is whole and fits into a header. `expiration` is empty or a time.
  static Result<AwsCredentials> checked(AwsCredentials found, const std::string& expiration = {});
  // Parses the reply of a `credential_process`, or of the endpoint of a container or machine.
  static Result<AwsCredentials> parse_json(std::string_view json, std::string origin);

  bool is_temporary() const { return !token.empty() || expires_ms != 0; }
  bool operator==(const AwsCredentials&) const = default;
};

// Returns the code and the message of an XML error, in a form that is fit to print and has neither secret.
std::string quoted_aws_error(long status, std::string_view xml, const std::string& secret,
                             const std::string& token = {});

}  // namespace atolldb::tools::backup
