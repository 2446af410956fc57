#pragma once
// Locks a folder in a bucket (docs/internals/formats/backup.md#folders-in-a-bucket). Each contender writes an
// object, and then lists such objects, so at least one of two contenders sees the other. The lease replaces
// no object, and works even if no object can be removed.

#include <atomic>
#include <cstdint>
#include <future>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/transfer/files/folder_lock.h"
#include "tools/atoll/transfer/files/lease_object.h"

namespace atolldb::tools::backup {

class BucketLease final : public FolderLock {
 public:
  explicit BucketLease(std::string folder) : folder_(std::move(folder)) {}
  ~BucketLease() override;

  // Waits until the lease of another process is either renewed or over.
  Status acquire();
  Status check() const override;
  Status confirm() override { return renew(true); }

 private:
  using Objects = std::vector<LeaseObject>;
  struct Announcement {
    Objects objects;
    int64_t time_ns = 0;
    bool is_misdated = false;  // The name is so far from `time_ns` that other writers may not list it.
  };

  int64_t store_now_ns() const { return monotonic_now().ns + clock_offset_ns_; }
  Result<Announcement> announce(int64_t listed_since_ns, bool is_retried);
  // Returns the newest object of each other lease that is not over at the time.
  std::map<std::string, LeaseObject> rivals_among(const Objects& objects, int64_t time_ns) const;
  Status hold(const Announcement& won, const Objects& oldest);
  Status renew(bool is_retried);
  void tidy_up(const Objects& recent);
  void remove_expired(const Objects& objects) const;
  Status remove(const std::string& name) const;
  void withdraw();

  const std::string folder_;
  std::mutex mutex_;
  std::string holder_;
  // The first object may not exist. The second object was the last that this process has seen listed.
  std::string written_, listed_;
  uint64_t renewals_ = 0;
  int64_t renewed_ns_ = 0;
  int64_t clock_offset_ns_ = Duration::millis(static_cast<int64_t>(wall_now_ms())).ns - monotonic_now().ns;
  bool has_leftovers_ = false, must_leave_trace_ = false;
  std::atomic<bool> is_lost_ = false;
  std::promise<void> stop_;
  std::future<void> renewer_;
};

}  // namespace atolldb::tools::backup
