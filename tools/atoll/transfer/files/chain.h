#pragma once
// A full backup and the increments that follow it, read as one backup. All files are sorted by Place, so one
// merge pass yields each key from the newest file that mentions it. If that file has a patch, the pass merges
// the patch with the key's earlier versions.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/transfer/files/backup_file.h"

namespace atolldb::tools::backup {

// A chain has at most so many files, because a reader keeps all of them open.
inline constexpr size_t kChainFilesMax = 100;

class Chain {
 public:
  // Checks the checksum of each file, and that each file is an increment of the file before it.
  static Result<Chain> open(const std::vector<std::string>& paths);

  // This must precede a walk if the files may be encrypted.
  Status unlock(const Keyring& keys);

  const std::vector<BackupFile>& files() const { return files_; }
  const BackupFile& newest() const { return files_.back(); }
  // Returns the databases that any file has left out.
  DatabaseSet left_out() const;
  // Adds a temporary increment. For each partition, `replaced` may say that this file has all of its keys.
  void append(BackupFile file, const std::vector<bool>& replaced = {});
  // Visits every line of the keys that the newest backup holds. A chain that has no full backup yields the
  // sum of its changes instead, including deletions and patches.
  Status walk(const LineVisitor& visit) const;

 private:
  friend class ChainCursor;
  bool has_full_backup() const { return files_.front().envelope().header.is_full(); }
  // Returns the index of the oldest file that counts for a key.
  size_t first_file_for(uint64_t hash) const;

  std::vector<BackupFile> files_;
  std::vector<size_t>
      first_files_;  // This is empty, or has the result of first_file_for() for each partition.
};

// Walks over the keys of a chain.
class ChainCursor {
 public:
  // The chain must outlive the cursor.
  explicit ChainCursor(const Chain& chain);

  // Moves to the next key that Chain::walk() may visit, and skips what is left of the current key.
  Status next_key();
  // Returns the current key, or nullptr behind the last key.
  const Place* place() const { return place_ ? &*place_ : nullptr; }
  // Returns whether the current key has a patch, so that only visit_key() yields its content.
  bool is_patched() const { return cursors_[current_].is_patch(); }
  // Returns the next line of the current key, which is valid until the next call, or nothing at the key's
  // end.
  Result<std::optional<BytesView>> next_line();
  // Visits the lines of the current key, with its patches applied. Requires: no line of it has been taken.
  Status visit_key(const LineVisitor& visit);

 private:
  Status skip_lines_of(const Place& place);
  // Sets `current_`, and returns whether a file supplies the key.
  bool find_supplier(const Place& place);

  const Chain& chain_;
  std::vector<LineCursor> cursors_;
  std::optional<Place> place_;
  size_t current_ = 0;  // The cursor that supplies the current key.
  bool started_ = false;
  bool line_taken_ = false;  // That cursor must advance before it is used again.
};

}  // namespace atolldb::tools::backup
