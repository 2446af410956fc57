#pragma once
// Reads one backup file. The file stays open, so `atoll backup --keep` may remove it meanwhile.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "tools/atoll/transfer/files/envelope.h"
#include "tools/atoll/transfer/files/file.h"

struct ZSTD_DCtx_s;

namespace atolldb::tools::backup {

// Every error of this class and of LineCursor names the file.
class BackupFile {
 public:
  // Reads only the header and the end line.
  static Result<Envelope> read_envelope(const std::string& path);
  // Also checks the checksum of the whole file. "-" is standard input.
  static Result<BackupFile> open(const std::string& path);

  // Reads only the header and the end line, like read_envelope().
  static Result<BackupFile> open_unchecked(const std::string& path) { return load(File::open(path), false); }

  // Takes over a file that this process has just written.
  static Result<BackupFile> adopt(File file) { return load(std::move(file), false); }

  const std::string& name() const { return file_.name(); }
  const Envelope& envelope() const { return envelope_; }
  // An encrypted file yields its lines and its users only after unlock().
  bool is_locked() const { return envelope_.header.is_encrypted() && !stream_; }
  Status unlock(const Keyring& keys);
  // Returns the digests of the file's segments, which needs no key.
  Result<Bytes> read_index() const;
  // Returns "NAME is damaged: REASON".
  Error damage(const std::string& reason) const;

 private:
  friend class LineCursor;
  explicit BackupFile(File file) : file_(std::move(file)) {}
  static Result<BackupFile> load(Result<File> opened, bool check);
  Status read_end();
  Status check_checksum() const;
  Status read_header();

  File file_;
  Envelope envelope_;
  uint64_t lines_end_ = 0;  // The index or the end frame begins here.
  std::string claims_;      // The last message of an encrypted file vouches for this part of the end line.
  std::optional<CipherStream> stream_;  // It stands before the first message.
};

// Walks over the lines of a file's keys. It holds at most one line in memory, checks the order of the keys,
// and stops as soon as the file yields more bytes than its end line claims.
class LineCursor {
 public:
  // The file must outlive the cursor.
  explicit LineCursor(const BackupFile& file);

  // Moves to the next line, and reads its head. Requires: the line before has been taken.
  Status advance();
  // The following functions describe the line to which advance() has moved.
  bool at_end() const { return at_end_; }
  const Place& place() const { return place_; }
  bool is_deletion() const { return is_deletion_; }
  bool is_patch() const { return is_patch_; }
  bool is_at(const Place& place) const { return !at_end_ && place_ == place; }
  // Returns whether the line refers to the parent's version of its key.
  bool is_kept() const { return is_kept_; }
  // Returns whether the file leaves a key out, although its parent may have it. Requires: the cursor is at
  // the first line that does not precede the key.
  bool drops(const Place& place) const {
    return file_->envelope_.header.names_kept_keys() && (at_end_ || (!ends_kept_range_ && place_ != place));
  }
  const BackupFile& file() const { return *file_; }
  // Returns the line's text, which is valid until the next call.
  Result<BytesView> take();
  // Takes the line, parses it, and moves to the next line.
  Result<Line> read();

 private:
  friend class BackupFile;
  Error damage_in_line(const std::string& reason) const;
  // Decompresses until the buffer holds a line feed, `wanted` bytes, or the rest of the file.
  Result<BytesView> peek(size_t wanted);
  Status read_input();
  Status decompress();
  Result<Line> parse(BytesView text) const;

  const BackupFile* file_;
  std::unique_ptr<ZSTD_DCtx_s, size_t (*)(ZSTD_DCtx_s*)> context_;
  std::optional<CipherStream> stream_;
  uint64_t file_offset_ = 0, file_end_ = 0;
  Bytes input_, buffer_;
  size_t input_used_ = 0, buffer_used_ = 0;
  bool frame_ended_ = false, drained_ = false;
  uint64_t lines_taken_ = 0, bytes_taken_ = 0;  // `bytes_taken_` does not count the header.
  bool at_end_ = false, is_deletion_ = false, is_patch_ = false, is_kept_ = false, ends_kept_range_ = false;
  Place place_;
};

}  // namespace atolldb::tools::backup
