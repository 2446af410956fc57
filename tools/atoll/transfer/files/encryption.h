#pragma once
// Encrypts the content of one backup file or page file (docs/internals/formats/backup.md). The content is a
// libsodium secretstream under a random key, which exists on disk only in one sealed box for each recipient.
// The stream detects messages that were changed, left out or moved. It does not prove who wrote the file.

#include <sodium.h>

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "tools/atoll/base/backup_key.h"

namespace atolldb::tools::backup {

using Recipients = std::vector<BackupPublicKey>;

// What a file's header says about its encryption. It is empty in a file that is not encrypted.
struct Seal {
  std::string key_ids;  // The ids of the recipients are sorted, and separated by ", ".
  Bytes boxes;          // These are the stream's header and the sealed boxes.

  bool empty() const { return key_ids.empty(); }
};

// Returns Seal::key_ids.
std::string key_ids_of(const Recipients& recipients);

// A position in a stream. A copy continues independently of the original.
class CipherStream {
 public:
  static constexpr size_t kBytesAddedToMessage = crypto_secretstream_xchacha20poly1305_ABYTES;

  // Begins a stream for writing, and fills `seal`.
  static CipherStream create(const Recipients& recipients, Seal& seal);
  // Begins a stream for reading. Errc::forbidden: `keys` lacks the recipients. The errors name the file.
  static Result<CipherStream> open(const std::string& file, const Seal& seal, const Keyring& keys);

  CipherStream(const CipherStream&) = default;
  CipherStream& operator=(const CipherStream&) = default;
  ~CipherStream();

  // Makes every message depend on the file's readable header.
  void bind_to(BytesView header_line);
  // Makes this message depend on further readable bytes, its `context`.
  Bytes encrypt(BytesView message, BytesView context);
  // Returns nothing unless the bytes are the next message, with the same header and context.
  std::optional<Bytes> decrypt(BytesView encrypted, BytesView context);

 private:
  CipherStream() = default;

  crypto_secretstream_xchacha20poly1305_state state_{};
  Bytes header_hash_;
};

// Hides the content of a temporary file under a key that exists only in this process.
class ScratchCipher {
 public:
  ScratchCipher();
  // Encrypts or decrypts the bytes of this offset in place. Each offset may be written only once.
  void apply(uint64_t offset, Bytes& bytes) const;

 private:
  std::array<unsigned char, 32> key_{};
};

}  // namespace atolldb::tools::backup
