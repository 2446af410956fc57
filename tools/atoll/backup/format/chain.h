#pragma once
// A full backup and the increments that follow it, read as one backup. All files are sorted by Place, so one
// merge pass yields each key from the newest file that mentions it.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/backup/format/backup_file.h"

namespace atolldb::tools::backup {

// A chain has at most so many files, because a reader keeps all of them open.
inline constexpr size_t kChainFilesMax = 100;

class Chain {
 public:
  // Checks the checksum of each file, and that each file is an increment of the file before it.
  static Result<Chain> open(const std::vector<std::string>& paths);

  const std::vector<BackupFile>& files() const { return files_; }
  const BackupFile& newest() const { return files_.back(); }
  // Whether the next backup should be a full one: the chain is long, or its increments outweigh its first
  // file.
  bool is_worn_out() const;
  // Visits every line of the keys that the newest backup holds.
  Status walk(const LineVisitor& visit) const;

 private:
  std::vector<BackupFile> files_;
};

// Walks over the keys of a chain.
class ChainCursor {
 public:
  // The chain must outlive the cursor.
  explicit ChainCursor(const Chain& chain);

  // Moves to the next key that has not been deleted, and skips what is left of the current key.
  Status next_key();
  // Returns the current key, or nullptr behind the last key.
  const Place* place() const { return place_ ? &*place_ : nullptr; }
  // Returns the next line of the current key, which is valid until the next call, or nothing at the key's
  // end.
  Result<std::optional<BytesView>> next_line();
  // Requires: this is the key's first line, or the line before had `more`.
  Result<Line> next_parsed_line();

 private:
  Status skip_lines_of(const Place& place);

  const Chain& chain_;
  std::vector<LineCursor> cursors_;
  std::optional<Place> place_;
  size_t current_ = 0;  // The cursor that supplies the current key.
  bool started_ = false;
  bool line_taken_ = false;  // That cursor must advance before it is used again.
};

}  // namespace atolldb::tools::backup
