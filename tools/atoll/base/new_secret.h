#pragma once
// Makes keys and passwords, and the files that hold them.

#include <cstddef>
#include <string>

#include "crdt/base/result.h"

namespace atolldb::tools {

struct KeyPair {
  std::string public_key, secret_key;  // These are CURVE keys of 40 characters each.
};
Status fill_random(void* bytes, size_t size);
Result<KeyPair> make_key_pair();

// Returns 160 random bits as letters and digits, which no URL, shell or settings file needs to escape.
Result<std::string> make_password();

// Returns `bytes` random bytes as hexadecimal digits.
Result<std::string> random_hex(size_t bytes);
// The secret in token.key authenticates session tokens. All nodes share it, and clients do not know it.
inline constexpr size_t kTokenSecretBytes = 32;

// Creates `path` and its folders, readable by its owner only. An existing file is never touched: it may be
// the only copy of a key.
Status write_secret(const std::string& path, const std::string& text);

}  // namespace atolldb::tools
