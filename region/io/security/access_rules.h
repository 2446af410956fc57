#pragma once
// The file of users, docs/operations/users.md: the same on every machine of the cluster.
//
//   plain = "any"
//   [[user]]
//   name = "shop"
//   write = ["shop:*"]
//   read = ["prices:*", "motd"]
//   secrets = ["password:9f2c..."]
//   requests_per_second_max = 1000

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"
#include "region/services/users/user_facts.h"

namespace atolldb::region {

inline constexpr size_t kAccessBytesMax = 4u << 20;

// Fails with Errc::invalid and "FILE:LINE:COLUMN: found ..., expected ...". Errors never quote a secret.
Result<AccessRules> parse_access(std::string_view toml, std::string_view file_name);

// A user's secret for a certificate, as the file has it: "certificate:DIGEST until 2027-01-31T12:00:00Z".
std::string certificate_secret(BytesView public_key_der, int64_t ends_s);
// When a secret expires, in seconds since 1970; INT64_MAX if it has no expiry time.
int64_t expiry_of(std::string_view secret);
// A time in seconds since 1970 as "2027-01-31T12:00:00Z".
std::string utc_text(int64_t seconds);

// Returns the hash as 64 lower-case hexadecimal digits.
std::string sha256_of(BytesView text);
// The secret that a file has for this password: its SHA-256, as in Redis' ACL files.
std::string password_secret(BytesView password);
// Returns a short digest by which operators compare the users files of nodes.
std::string access_digest(BytesView file);

}  // namespace atolldb::region
