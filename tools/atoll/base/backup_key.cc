#include "tools/atoll/base/backup_key.h"

#include <sodium.h>

#include <sstream>

#include "crdt/base/edited_line.h"
#include "crdt/base/printable.h"
#include "tools/atoll/base/prompt.h"

namespace atolldb::tools {
namespace {

constexpr std::string_view kPublicKeyPrefix = "atoll-backup-public-",
                           kSecretKeyPrefix = "atoll-backup-secret-";
constexpr size_t kKeyIdDigits = 16;

// Reads the digits behind the last dash. The caller checks the result by printing it again.
std::array<unsigned char, 32> key_bytes_in(std::string_view text) {
  start_sodium();
  std::array<unsigned char, 32> bytes{};
  text.remove_prefix(text.rfind('-') + 1);
  sodium_hex2bin(bytes.data(), bytes.size(), text.data(), text.size(), nullptr, nullptr, nullptr);
  return bytes;
}

std::string secret_text_of(const BackupSecretKey& key) {
  return std::string(kSecretKeyPrefix) + key.public_key.id() + "-" + hex_digits_of(key.bytes);
}

}  // namespace

void start_sodium() { ensure(sodium_init() >= 0, "libsodium has a source of random bytes"); }

Result<BackupPublicKey> BackupPublicKey::parse(std::string_view text) {
  text = edited_line(text);
  const std::string expected = ", expected the public key that `atoll backup keygen` has printed";
  if (text.find(kSecretKeyPrefix) != std::string_view::npos)
    return {Errc::invalid, "found a secret key" + expected};
  if (!text.starts_with(kPublicKeyPrefix))
    return {Errc::invalid,
            "found a text that does not begin with " + std::string(kPublicKeyPrefix) + expected};
  const BackupPublicKey key{key_bytes_in(text)};
  // libsodium refuses the few points that would give everybody the same shared secret.
  std::array<unsigned char, crypto_box_SEALBYTES> box{};
  if (key.text() != text || crypto_box_seal(box.data(), key.bytes.data(), 0, key.bytes.data()) != 0)
    return {Errc::invalid, "found an incomplete or mistyped key" + expected};
  return key;
}

std::string BackupPublicKey::id() const {
  std::array<unsigned char, crypto_hash_sha256_BYTES> hash{};
  crypto_hash_sha256(hash.data(), bytes.data(), bytes.size());
  return hex_digits_of(hash).substr(0, kKeyIdDigits);
}

std::string BackupPublicKey::text() const {
  return std::string(kPublicKeyPrefix) + id() + "-" + hex_digits_of(bytes);
}

BackupSecretKey BackupSecretKey::generate() {
  start_sodium();
  BackupSecretKey key;
  crypto_box_keypair(key.public_key.bytes.data(), key.bytes.data());
  return key;
}

std::string BackupSecretKey::file_text() const {
  return "# This file decrypts the backups that were encrypted to\n# " + public_key.text() + "\n" +
         secret_text_of(*this) + "\n";
}

Status read_secret_keys(const std::string& path, Keyring& keys) {
  const auto text = read_secret("Secret key: ", path);
  if (!text && path.find(kSecretKeyPrefix) != std::string::npos)
    return {Errc::invalid, "found a secret key, expected the name of its file: others can see command lines"};
  if (!text) return text.error();
  const size_t before = keys.size();
  std::istringstream words(*text);
  for (std::string saved; words >> saved;) {
    const BytesView word = edited_line(saved);
    if (!word.starts_with(kSecretKeyPrefix)) continue;
    BackupSecretKey key{{}, key_bytes_in(word)};
    if (crypto_scalarmult_base(key.public_key.bytes.data(), key.bytes.data()) != 0 ||
        secret_text_of(key) != word)
      return {Errc::invalid, path + ": found an incomplete or mistyped secret key; use another copy of it"};
    keys.push_back(key);
  }
  if (keys.size() > before) return ok();
  return {
      Errc::invalid,
      path + ": found no secret key for backups, expected the file that `atoll backup keygen` has written"};
}

}  // namespace atolldb::tools
