#include "tools/atoll/transfer/files/folder_lock.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <cerrno>

#include "tools/atoll/transfer/files/bucket_lease.h"
#include "tools/atoll/transfer/files/location.h"

namespace atolldb::tools::backup {
namespace {

class LocalFolderLock final : public FolderLock {
 public:
  explicit LocalFolderLock(std::string folder) : folder_(std::move(folder)) {}

  Status acquire() {
    file_ = Descriptor(::open(path_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, kOwnerOnly));
    if (!file_.valid()) return system_error("create", path_);
    if (::flock(file_.get(), LOCK_EX | LOCK_NB) == 0) return ok();
    return errno == EWOULDBLOCK ? folder_is_busy(folder_) : system_error("lock", path_);
  }

  Status check() const override {
    struct stat held {};
    struct stat named {};
    if (::fstat(file_.get(), &held) == 0 && ::stat(path_.c_str(), &named) == 0 &&
        held.st_dev == named.st_dev && held.st_ino == named.st_ino)
      return ok();
    return {Errc::not_found, "the lock of " + folder_ + " was removed"};
  }

 private:
  const std::string folder_, path_ = path_in(folder_, ".lock");
  Descriptor file_;
};

template <typename Lock>
Result<std::unique_ptr<FolderLock>> acquire_folder_lock(const std::string& folder) {
  auto lock = std::make_unique<Lock>(folder);
  if (Status acquired = lock->acquire(); !acquired) return acquired.error();
  return std::unique_ptr<FolderLock>(std::move(lock));
}

}  // namespace

Error FolderLock::folder_is_busy(const std::string& folder) {
  return {Errc::busy, "another `atoll backup` is writing to " + folder + "; wait until it has ended"};
}

Result<std::unique_ptr<FolderLock>> FolderLock::take(const std::string& folder) {
  return is_in_bucket(folder) ? acquire_folder_lock<BucketLease>(folder)
                              : acquire_folder_lock<LocalFolderLock>(folder);
}

}  // namespace atolldb::tools::backup
