#pragma once
// The files to which `atoll backup --follow` appends the pages of the change feed
// (docs/internals/formats/backup.md). A file is a sequence of checksummed blocks. It is stored in parts while
// it grows. This format is stored data.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tools/atoll/transfer/files/envelope.h"
#include "tools/atoll/transfer/files/file.h"
#include "tools/atoll/transfer/files/page_parts.h"

namespace atolldb::tools::backup {

// A time can be restored only if the result has every write that was acknowledged this long before it.
inline constexpr uint64_t kRestoreLagMsMax = 2'000;

// Describes the latest complete pages of all partitions.
struct Mark {
  uint64_t time_ms = 0;   // All of these pages had arrived by this time of the follower's clock.
  uint64_t asked_ms = 0;  // None of them was requested before this time of the follower's clock.
  uint64_t read_ms = 0;   // None of them was read before this time of its coordinator's clock.
  Bytes token = {};       // This session token covers them.
  uint64_t users_ms = 0;  // The latest saved users were current at this time, unless it is 0.
  // These fields are as in a Header. They are empty if they have not changed since the file's previous mark.
  Bytes users = {};
  ByRegion notifications = {};
  std::string topology = {};
};

// Returns the paths of the page files of a folder of backups, the oldest first.
Result<std::vector<std::string>> page_files_in(const std::string& folder);

struct PageBlock {
  // These numbers are stored, and must not change.
  enum class Kind : uint8_t { header = 1, changes = 2, base = 3, mark = 4 };

  Kind kind = Kind::header;
  uint64_t offset = 0, bytes = 0, checksum = 0;  // These fields describe the compressed lines.
  uint64_t time_ms = 0, asked_ms = 0;            // These fields repeat the Mark, if the block ends with one.
};

// One line of a block.
struct PageRecord {
  enum class Kind : uint8_t { change, reset, complete, base, mark };

  Kind kind = Kind::change;
  uint32_t partition = 0;  // A change, a reset and the end of a complete page belong to a partition.
  BytesView line = {};     // This is the text of a change.
  std::string base = {};   // This is the checksum of the backup that began after the file did.
  Mark mark = {};
  ByRegion lacks = {};  // A base without a checksum only states this field for the following marks.
};

class PageWriter {
 public:
  // Adds a file to the folder of backups. Header::parent is the link() of the file that it continues, if any.
  // With `part_every`, the caller must poll parts(). A known `number` saves a listing of all parts.
  static Result<PageWriter> create(const std::string& folder, Header header,
                                   const Recipients& recipients = {}, Duration part_every = {},
                                   uint64_t number = 0);

  Status add(const Line& change);
  // The changes that follow replace the whole partition.
  void add_reset(uint32_t partition);
  void add_complete(uint32_t partition);
  // The marks from now on can be restored from this backup and the changes since the file's beginning.
  Status add_base(const std::string& sha256);
  // The marks from now on may lack the writes of these regions.
  Status add_lacks(const ByRegion& lacks);
  Status add_mark(const Mark& mark);
  // Writes what is buffered, and returns the file's link().
  Result<std::string> finish();
  // The labels are the times of the marks that can be restored.
  PartWriter& parts() { return parts_; }

 private:
  explicit PageWriter(PartWriter parts) : parts_(std::move(parts)) {}
  Status write_base(const std::string& sha256, const ByRegion& lacks);
  Status write_block(PageBlock::Kind kind, const Mark& mark = {});

  PartWriter parts_;
  std::string lines_;
  std::optional<CipherStream> stream_;
  uint64_t link_ = 0;
};

// Every error of this class names the file.
class PageReader {
 public:
  // With `keys`, an encrypted file is decrypted, and all blocks must be read in their order. Without `keys`,
  // read() checks only the checksum of an encrypted block. The keys must outlive the reader.
  static Result<PageReader> open(const std::string& path, const Keyring* keys = nullptr);

  // Visits the whole blocks without reading their lines. No block behind `last_offset` is looked at.
  Status walk(const std::function<Status(const PageBlock&)>& visit, uint64_t last_offset = UINT64_MAX);
  Status read(const PageBlock& block, const std::function<Status(const PageRecord&)>& visit);
  // Visits the lines of all whole blocks.
  Status read_all(const std::function<Status(const PageRecord&)>& visit);
  Status check_checksum(const PageBlock& block) const;
  // The header is empty until walk() has found a block.
  const Header& header() const { return header_; }
  // Identifies all blocks that walk() has visited.
  std::string link() const { return std::to_string(link_); }
  uint64_t whole_bytes() const { return offset_; }
  // Returns a sentence if the file ends with a torn block, or lacks one of its last parts. Requires: walk()
  // has reached the end.
  std::optional<std::string> tear() const;
  // A crash cannot tear such a file.
  bool has_parts() const { return named_bytes_ > 0; }
  Error damage(uint64_t offset, const std::string& reason) const;

 private:
  PageReader(File file, const Keyring* keys) : file_(std::move(file)), keys_(keys) {}
  Result<std::optional<PageBlock>> next();
  Result<Bytes> content_of(const PageBlock& block) const;
  Result<Bytes> lines_of(const PageBlock& block);
  Status read_header(const PageBlock& block);
  Status check_that_no_block_follows() const;

  File file_;
  const Keyring* keys_;
  std::optional<CipherStream> stream_;
  Header header_;
  uint64_t offset_ = 0, link_ = 0, named_bytes_ = 0;
  bool has_lost_much_ = false;
};

}  // namespace atolldb::tools::backup
