#pragma once
// The X25519 keys of encrypted backups, and their text forms (docs/internals/formats/backup.md). Each text
// has the id of its key pair, which also detects a typing error. No error quotes a key.

#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"

namespace atolldb::tools {

struct BackupPublicKey {
  std::array<unsigned char, 32> bytes{};

  static Result<BackupPublicKey> parse(std::string_view text);
  // Returns the 16 hexadecimal digits by which files and messages name the key.
  std::string id() const;
  std::string text() const;
};

struct BackupSecretKey {
  BackupPublicKey public_key;
  std::array<unsigned char, 32> bytes{};

  static BackupSecretKey generate();
  std::string file_text() const;
};

using Keyring = std::vector<BackupSecretKey>;

// Adds the keys of a file, which may be a pipe, and may hold several keys.
Status read_secret_keys(const std::string& path, Keyring& keys);

// This must be called before any other function of libsodium.
void start_sodium();

}  // namespace atolldb::tools
