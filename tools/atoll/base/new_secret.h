#pragma once
// Makes keys and passwords, and the files that hold them.

#include <cstddef>
#include <string>

#include "crdt/base/result.h"

namespace atolldb::tools {

struct KeyPair {
  std::string public_key, secret_key;  // of CURVE, 40 characters each
};
Result<KeyPair> make_key_pair();

// 160 random bits in letters and digits, which no URL, shell or settings file needs to escape.
Result<std::string> make_password();

// So many random bytes in hexadecimal digits.
Result<std::string> random_hex(size_t bytes);
// Of token.key, which authenticates session tokens: the same on every node, and unknown to clients.
inline constexpr size_t kTokenSecretBytes = 32;

// Creates `path` and its folders, readable by its owner only. An existing file is never touched: it may be
// the only copy of a key.
Status write_secret(const std::string& path, const std::string& text);

}  // namespace atolldb::tools
