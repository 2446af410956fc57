#pragma once
// Stores a growing page file in files that never change (docs/internals/formats/backup.md#parts). A *part* is
// a range of the page file's bytes. Longer parts, and finally the whole file, repeat the bytes of short
// parts. A part is removed only some time after that, so a program that has listed the folder still finds the
// part.

#include <cstdint>
#include <future>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/time.h"
#include "tools/atoll/transfer/files/location.h"
#include "tools/atoll/transfer/files/watched_file.h"

namespace atolldb::tools::backup {

inline constexpr std::string_view kPageFolder = "changes", kPageSuffix = ".pages.zst";

// What a folder holds of one page file.
struct StoredPages {
  // The whole file also counts as a part.
  struct Part {
    std::string path;
    uint64_t begin = 0, end = 0;  // The end is the actual one, even if the part is truncated.
    uint64_t second = 0;          // The part was written so long after the page file began.
    int64_t modified_ns = 0;
    bool is_archived = false;
  };

  std::string path;
  uint64_t number = 0;
  std::vector<Part> parts = {};   // They are sorted by their beginning, and then the longest comes first.
  std::vector<Part> needed = {};  // These few parts hold all bytes up to the first missing byte.
  uint64_t named_bytes = 0;       // The names of the parts prove that the file had at least this size.

  // Errc::not_found: neither the file nor a part exists.
  static Result<StoredPages> find(const std::string& path);
  // `folder` is a folder of backups. The oldest page file comes first.
  static Result<std::vector<StoredPages>> list(const std::string& folder);

  uint64_t bytes() const { return needed.empty() ? 0 : needed.back().end; }
  // Returns whether more is missing than a slow copy of the folder can miss.
  bool has_lost_much() const;
  File open() const;
  Status remove() const;
};

// Returns the path of the page file to which a part belongs.
std::string page_file_of(const std::string& part);

// Writes the page files whole whose numbers lie below `open_from`, and removes the parts that have long been
// repeated. Requires: the caller has locked the folder.
Status merge_page_parts(const std::string& folder, uint64_t open_from, uint64_t now_ms);

// Another thread stores the parts, one at a time, so slow storage holds up the caller only when the buffer is
// full. After an error, the writer must not be used again.
class PartWriter {
 public:
  // Without an interval, append() stores each block before it returns.
  PartWriter(std::string path, Duration interval, WatchedFile::Verify verify);

  uint64_t number() const;
  uint64_t size() const { return tail_begin_ + tail_.size(); }
  // Unless `label` is 0, take_stored_label() returns it once the block is stored.
  Status append(BytesView block, uint64_t label);
  // Begins the next part if it is due.
  Status poll();
  // Stores all blocks, and waits for that.
  Status flush();
  // Returns the newest label that was stored since the last call, or 0.
  uint64_t take_stored_label() { return std::exchange(stored_label_, 0); }
  Duration waited() const;
  std::vector<WatchedFile>& needed() { return needed_; }

 private:
  void begin_part(bool repeats_tail);
  Status await_part();

  std::string path_;
  Duration interval_;
  WatchedFile::Verify verify_;
  Instant began_, part_began_;
  Bytes tail_;  // These bytes follow the last long part. The first `sent_` of them are in short parts.
  uint64_t tail_begin_ = 0;
  size_t sent_ = 0, short_parts_ = 0, repeated_parts_ = 0;
  uint64_t appended_label_ = 0, sent_label_ = 0, stored_label_ = 0;
  std::vector<WatchedFile> needed_;
  std::future<Result<WatchedFile>> part_;
};

}  // namespace atolldb::tools::backup
