#pragma once
// A folder of backups. A file is named like 000042-20261225T214000Z-incr.jsonl.zst. The number orders the
// files, so a clock that jumps cannot reorder them. Each increment follows the file with the next lower
// number. A file gets its name only when it is complete and synced, and never changes afterwards. A
// file such as .newest-000042 then records its number, so that the loss of the newest files shows.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/transfer/files/chain.h"
#include "tools/atoll/transfer/files/folder_lock.h"
#include "tools/atoll/transfer/files/location.h"

namespace atolldb::tools::backup {

// The backups that a folder held when it was read. Readers need no lock.
class Folder {
 public:
  struct Entry {
    std::string name, path;
    uint64_t number = 0;
    Result<Envelope> envelope;  // The checksum is unchecked, and the large fields are left out.
    ListedFile listed = {};

    bool is_encrypted() const { return envelope && envelope->header.is_encrypted(); }
    // Unlike a damaged file, such a file may become readable again.
    bool is_unreadable() const {
      return !envelope && (envelope.error().code == Errc::io || envelope.error().code == Errc::refused);
    }
  };

  static Result<Folder> read(const std::string& path);

  const std::string& path() const { return path_; }
  // The oldest backup comes first.
  const std::vector<Entry>& entries() const { return entries_; }
  // Fails if the folder has no backup, has backups of several clusters, or has a backup under another name. A
  // restore could then silently use the wrong data.
  Status check() const;
  // Reads all files, and replaces the envelopes of the damaged files with errors.
  void check_checksums();
  // Fails if the folder has had a newer backup than its last entry.
  Status check_newest() const;
  // Fails unless the entry is a full backup, or an increment of the entry before it.
  Status check_link(size_t index) const;
  // Checks the links of the entry's chain, and returns the index of its full backup.
  Result<size_t> first_of_chain(size_t index) const;
  Result<Chain> open_chain(size_t index) const;
  // In a bucket, reads one byte of each file of the newest chain, because the envelopes come from caches. If
  // is_store_failure() holds for the error, the chain may be intact.
  Status probe_newest_chain() const;
  // Returns whether the newest chain, which begins at `first`, is long or has increments that outweigh its
  // full backup. The next backup should then be a full one.
  bool is_worn_out(size_t first) const;
  // Returns whether a file of that chain has been written to or replaced since the newest backup ended.
  bool was_touched(size_t first) const;
  uint64_t next_number() const;
  std::string next_path(uint64_t began_ms, bool is_full) const;
  // The paths of the files that record the newest backup. An interruption or a copy can leave several.
  const std::vector<std::string>& markers() const { return markers_; }
  std::string newest_marker() const;
  // Returns the newest backup that ended before the time.
  Result<size_t> last_before(uint64_t time_ms) const;

 private:
  Status read_markers();
  uint64_t last_number() const { return entries_.empty() ? 0 : entries_.back().number; }

  std::string path_;
  std::vector<Entry> entries_;
  std::vector<std::string> misnamed_, markers_;
  uint64_t marked_number_ = 0;
  int64_t marked_ns_ = 0;
};

// The right to add and remove the backups of a folder, which one process has at a time.
class FolderWriter {
 public:
  // Creates the folder if necessary. Errc::busy: another process writes to the folder.
  static Result<FolderWriter> lock(const std::string& path);

  // Reads the folder again.
  Status refresh();
  // Fails if the lock has been removed or taken over. Any thread may call this function.
  Status check_lock() const { return lock_->check(); }
  // Also asks the store.
  Status confirm_lock() { return lock_->confirm(); }
  // Returns the backups from the time of locking or refreshing.
  const Folder& folder() const { return folder_; }
  // Makes the backups of versions without encryption fail in this folder.
  Status bar_older_versions() const;
  // Lets `write` fill a new file, which in a bucket it must first name after Folder::next_path(). A failure
  // leaves no file behind.
  Result<Folder::Entry> add(const std::function<Result<Envelope>(File&)>& write);
  // Records the added backup as the newest one, in a marker with this content.
  Status mark_newest(const std::string& content) const;
  // Removes each chain whose newest backup ended before the time, except for the newest chain. Returns the
  // number of removed files, or the first error after it has tried every chain.
  Result<size_t> remove_chains_before(uint64_t time_ms);

 private:
  FolderWriter(std::unique_ptr<FolderLock> lock, Folder folder)
      : lock_(std::move(lock)), folder_(std::move(folder)) {}
  Status confirm_sole_writer();

  std::unique_ptr<FolderLock> lock_;
  Folder folder_;
};

// The backup that a command line names, and the backups that precede it in its folder.
struct ChosenBackup {
  Chain chain;
  std::vector<Folder::Entry> earlier;
};

// `path` is a folder, one backup file, or "-". In a folder, chooses the newest backup, or the newest one that
// ended before `before_ms`.
Result<ChosenBackup> choose_backup(const std::string& path, std::optional<uint64_t> before_ms);

// Returns a name such as 000042-20261225T214000Z, followed by `suffix`.
std::string numbered_name(uint64_t number, uint64_t time_ms, std::string_view suffix);
// Returns the number in such a name, or nothing for any other name.
std::optional<uint64_t> number_in(const std::string& name, std::string_view suffix);
// Returns the time in such a name, as text that sorts by time. It is known even if the file is unreadable.
std::string time_in_name(const std::string& path);
bool is_named_after(const std::string& path, uint64_t time_ms);

}  // namespace atolldb::tools::backup
