#pragma once
// Lets one process at a time write to a folder of backups. A local folder is locked with flock, and a folder
// in a bucket with a lease (docs/internals/formats/backup.md#folders-in-a-bucket).

#include <memory>
#include <string>

#include "crdt/base/result.h"

namespace atolldb::tools::backup {

class FolderLock {
 public:
  // Errc::busy: another process has the lock.
  static Result<std::unique_ptr<FolderLock>> take(const std::string& folder);
  virtual ~FolderLock() = default;

  // Fails if the lock is known to be lost. It never waits for a store, and any thread may call it.
  virtual Status check() const = 0;
  // Makes sure that the lock is held now, and has been held ever since it was taken.
  virtual Status confirm() { return check(); }

 protected:
  static Error folder_is_busy(const std::string& folder);
};

}  // namespace atolldb::tools::backup
