#include "tools/atoll/transfer/files/folder_lock.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <future>
#include <map>
#include <mutex>

#include "crdt/base/printable.h"
#include "crdt/encoding/digest.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/transfer/files/location.h"
#include "tools/atoll/transfer/files/s3_request.h"

namespace atolldb::tools::backup {
namespace {

constexpr std::string_view kLeasePrefix = ".lock-";
constexpr std::chrono::seconds kLeaseRenewedEvery{10};
// The difference allows for the store's rounding of times, and for the duration of a request.
constexpr Duration kLeaseIsSafeFor = Duration::seconds(20), kLeaseExpiresAfter = Duration::seconds(30);

Error folder_is_busy(const std::string& folder) {
  return {Errc::busy, "another `atoll backup` is writing to " + folder + "; wait until it has ended"};
}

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

// The leases of two processes begin alike only if each can see whether the other is running.
std::string lease_prefix_of_neighbours() {
  std::string boot;
  std::getline(std::ifstream("/proc/sys/kernel/random/boot_id"), boot);
  std::error_code error;
  const std::string space = std::filesystem::read_symlink("/proc/self/ns/pid", error);
  start_sodium();
  const uint64_t id = boot.empty() || error ? randombytes_random() : crdt::hash_of(boot, space).low;
  return std::string(kLeasePrefix) + hex_word(id) + "-";
}

// Each contender writes an empty object, and then lists these objects, so at least one of two contenders sees
// the other. All times are the store's.
class BucketLease final : public FolderLock {
 public:
  explicit BucketLease(std::string folder) : folder_(std::move(folder)) {}
  ~BucketLease() override {
    stop_.set_value();
    if (renewer_.valid()) renewer_.wait();
    withdraw();
  }

  // Waits until the lease of another process is either renewed or over.
  Status acquire() {
    // Some stores create a missing bucket at the first write.
    if (const auto leases = list_files(folder_, kLeasePrefix); !leases) return leases.error();
    std::map<std::string, int64_t> first_seen;
    for (const Instant until = monotonic_now() + kLeaseExpiresAfter + kLeaseIsSafeFor;
         monotonic_now() < until;) {
      name_ = neighbours_ + std::to_string(::getpid()) + "-" + std::to_string(randombytes_random());
      const auto rivals = announce(true);
      if (!rivals) return rivals.error();
      if (rivals->empty()) {
        renewer_ = std::async(std::launch::async, [this, stop = stop_.get_future()] {
          while (stop.wait_for(kLeaseRenewedEvery) == std::future_status::timeout) (void)renew(false);
        });
        return ok();
      }
      withdraw();
      for (const ListedFile& rival : *rivals)
        if (first_seen.emplace(rival.name, rival.modified_ns).first->second != rival.modified_ns)
          return folder_is_busy(folder_);
      sleep_for(Duration::millis(500 + randombytes_uniform(1'000)));
    }
    return folder_is_busy(folder_);
  }

  Status check() const override {
    if (!is_lost_) return ok();
    return {Errc::busy, "the lock of " + folder_ + " was removed, or taken over by another `atoll backup`"};
  }

  Status confirm() override { return renew(true); }

 private:
  // A process holds one lease at a time, so another lease with its own id is left over.
  bool is_over(const ListedFile& lease) const {
    if (renewed_ns_ - lease.modified_ns > kLeaseExpiresAfter.ns) return true;
    if (!lease.name.starts_with(neighbours_)) return false;
    const auto process = static_cast<pid_t>(std::strtol(&lease.name[neighbours_.size()], nullptr, 10));
    return process == ::getpid() || (process > 0 && ::kill(process, 0) != 0 && errno == ESRCH);
  }

  // Writes the own lease, removes the leases that are over, and returns the others.
  Result<std::vector<ListedFile>> announce(bool is_retried) {
    const auto put =
        send_to_store({.method = "PUT", .path = path_in(folder_, name_), .is_retried = is_retried});
    const auto leases = put ? list_files(folder_, kLeasePrefix) : put.error();
    if (!leases) return leases.error();
    const auto own = std::ranges::find(*leases, name_, &ListedFile::name);
    if (own == leases->end())
      return {Errc::io, "the store does not list the lock that was just written to " + folder_};
    renewed_ns_ = own->modified_ns;
    std::vector<ListedFile> rivals;
    for (const ListedFile& lease : *leases) {
      if (lease.name == name_) continue;
      if (!is_over(lease))
        rivals.push_back(lease);
      else if (Status removed = remove_file(path_in(folder_, lease.name)); !removed)
        return removed.error();
    }
    return rivals;
  }

  // A successor removes the lease, so a lease that still exists after an outage can be continued.
  Status renew(bool is_retried) {
    const std::lock_guard guard(mutex_);
    if (is_lost_) return check();
    const auto own = send_to_store({.path = path_in(folder_, name_), .is_retried = is_retried});
    is_lost_ = !own && own.error().code == Errc::not_found;
    if (!own) return is_lost_ ? check() : own.error();
    const int64_t before_ns = renewed_ns_;
    const auto rivals = announce(is_retried);
    if (!rivals) renewed_ns_ = before_ns;
    if (!rivals) return rivals.error();
    is_lost_ = !rivals->empty() && renewed_ns_ - before_ns > kLeaseIsSafeFor.ns;
    return check();
  }

  // If the removal fails, the lease expires.
  void withdraw() {
    if (name_.empty()) return;
    (void)send_to_store(
        {.method = "DELETE", .path = path_in(folder_, std::exchange(name_, {})), .is_retried = false});
  }

  const std::string folder_, neighbours_ = lease_prefix_of_neighbours();
  std::string name_;
  std::mutex mutex_;
  int64_t renewed_ns_ = 0;
  std::atomic<bool> is_lost_ = false;
  std::promise<void> stop_;
  std::future<void> renewer_;
};

template <typename Lock>
Result<std::unique_ptr<FolderLock>> acquire_folder_lock(const std::string& folder) {
  auto lock = std::make_unique<Lock>(folder);
  if (Status acquired = lock->acquire(); !acquired) return acquired.error();
  return std::unique_ptr<FolderLock>(std::move(lock));
}

}  // namespace

Result<std::unique_ptr<FolderLock>> FolderLock::take(const std::string& folder) {
  return is_in_bucket(folder) ? acquire_folder_lock<BucketLease>(folder)
                              : acquire_folder_lock<LocalFolderLock>(folder);
}

}  // namespace atolldb::tools::backup
