#pragma once
// Writes one backup file from the lines of all keys, which it receives in the order of their Place. For an
// increment, it compares those lines with the parent chain in one merge pass. It then writes each changed key
// whole, and each deleted key by name. A file from the feed receives only changes, and compares nothing.
// An encrypted file cannot read its parent, and a file in a bucket should not download it. Both leave the
// comparison to a SegmentFilter.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "tools/atoll/transfer/files/chain.h"
#include "tools/atoll/transfer/files/segments.h"

struct ZSTD_CCtx_s;

namespace atolldb::tools::backup {

struct Encryption {
  Recipients recipients;  // Without recipients, the file is not encrypted.
  // An unencrypted file has an index only if this secret is set. If the parent had another secret, the
  // increment holds all keys.
  Bytes index_secret;
  Bytes parent_index;
};

class BackupWriter {
 public:
  // `parent` is null for a full backup, and for a file from the feed. `out` and `parent` must outlive the
  // writer. While a large key equals its parent's version, the key's lines wait in a temporary file in
  // `spool_folder`.
  BackupWriter(File& out, Header header, const std::string& topology, const Chain* parent,
               const std::string& spool_folder, Encryption encryption = {});
  BackupWriter(const BackupWriter&) = delete;
  BackupWriter& operator=(const BackupWriter&) = delete;

  Status add(const Line& line);
  // Adds the lines of the cursor's key. Most lines are copied without being parsed.
  Status add_key(ChainCursor& cursor);
  // Writes the end line and syncs the file. Without the end line, no reader accepts the file.
  Result<Envelope> finish(uint64_t ended_ms, Bytes token, uint64_t read_ms = 0);

 private:
  Status add_text(const Line& line, BytesView text);
  Status begin_key(const Line& line);
  // Writes a deletion for each key of the parent before `place`, or for all remaining keys if `place` is
  // null.
  Status delete_keys_before(const Place* place);
  Status compare(BytesView text);
  Status write(BytesView text);
  enum class Ends : uint8_t { nothing, block, frame };
  Status compress(BytesView plain, Ends ends);
  Status compress_lines(bool is_last);
  Bytes index_part() const;
  void begin_encryption(const Recipients& recipients);
  Status encrypt_and_emit(BytesView compressed, bool is_last);
  Status emit(BytesView bytes);

  std::unique_ptr<SegmentFilter> segments_;
  std::optional<CipherStream> stream_;
  Bytes readable_header_, unencrypted_;  // These bytes have yet to be written.

  File& out_;
  Envelope envelope_;
  std::unique_ptr<ZSTD_CCtx_s, size_t (*)(ZSTD_CCtx_s*)> context_;
  Sha256 checksum_;
  std::string header_line_, text_, plain_, compressed_;

  std::unique_ptr<ChainCursor> parent_;
  bool parent_must_move_ = true;  // The parent's current key has been dealt with.
  KeyCounter counter_;
  std::optional<Place> place_;
  bool within_key_ = false;
  bool unchanged_ = false;  // All lines of the current key so far equal the parent's, and wait in `held_`.
  Spool held_;
};

// Compresses a block of a temporary file as the lines of a backup are compressed.
Result<Bytes> compress_block(BytesView block);
// Returns false unless the frame holds exactly `bytes` bytes.
bool decompress_block(BytesView frame, size_t bytes, Bytes& block);

}  // namespace atolldb::tools::backup
