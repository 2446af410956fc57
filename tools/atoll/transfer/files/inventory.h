#pragma once
// The records that writers keep about the files of a folder (docs/internals/formats/backup.md#folders).
// Without these records, a folder that has lost a file, or the end of a page file, could look complete. The
// records are never needed for a restore, so a missing or unreadable record claims nothing.

#include <cstdint>
#include <string>
#include <vector>

#include "tools/atoll/transfer/files/timeline.h"

namespace atolldb::tools::backup {

// Lists the folder's files and its accepted retention in the marker of the backup that the writer has added.
Status record_files(const FolderWriter& writer, uint64_t keep_ms);

struct MarkerCheck {
  // Has an error for each listed file that is missing or has become shorter. The removal of the oldest
  // whole chains is no error.
  std::vector<Error> lost;
  uint64_t keep_ms = 0;  // The last accepted --keep, or 0 if the marker has none.
};
MarkerCheck check_marker(const Folder& folder);

// Removes the newest page file if its follower has ended before its first backup.
Status remove_unused_page_file(const FolderWriter& writer);

// The latest mark that a follower of version 0.6 has called restorable.
struct NewestMark {
  std::string file;  // This name is empty if the folder has no record.
  uint64_t bytes = 0, time_ms = 0;

  // A follower may be running, so this must be read before the folder's other files.
  static NewestMark read(const std::string& folder);
  static void forget(const std::string& folder);

  // Fails unless the timeline can restore this mark or a later one.
  Status check(const Folder& folder, const Timeline& timeline) const;
};

}  // namespace atolldb::tools::backup
