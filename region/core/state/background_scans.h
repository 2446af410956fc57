#pragma once
// Two helpers for the scans that a node runs in the background. One keeps a scan from waiting for the disk
// on the event loop, and the other tells it when to leave the event loop to requests.

#include <map>

#include "crdt/base/time.h"
#include "crdt/rows/rows.h"
#include "storage/interface/store.h"

namespace atolldb::region {

// Has the store read the rows of several steps ahead at once. Scans are told apart by the ends of their
// ranges.
class ScanWindows {
 public:
  static constexpr Duration kLookAgain = Duration::millis(1);
  // These are the limits of one step. Without a limit of its own, a step gets many bytes.
  explicit ScanWindows(size_t rows, size_t bytes = 16U << 20) : rows_(rows), bytes_(bytes) {}

  // Returns false if the step at the beginning of `rest` has to wait for its rows.
  bool admit_step(const storage::Store& store, const crdt::RowRange& rest) {
    auto window = steps_left_.find(rest.to);
    if (window == steps_left_.end()) {
      if (read_ahead(store, rest)) return false;
      if (steps_left_.size() == kWindowsMax) steps_left_.clear();  // Most scans end within a window.
      window = steps_left_.emplace(rest.to, kStepsOfWindow).first;
    }
    if (--window->second == 0) steps_left_.erase(window);
    return true;
  }
  // Lets the store begin with the scan's next window, unless steps of the present window are left.
  void ask_early(const storage::Store& store, const crdt::RowRange& rest) const {
    if (!steps_left_.contains(rest.to)) read_ahead(store, rest);
  }
  void end_scan(const Bytes& range_end) { steps_left_.erase(range_end); }

 private:
  static constexpr size_t kStepsOfWindow = 4, kWindowsMax = 256;

  bool read_ahead(const storage::Store& store, const crdt::RowRange& rest) const {
    return store.read_ahead({{{rest.from, rest.to}}, kStepsOfWindow * rows_, kStepsOfWindow * bytes_});
  }

  const size_t rows_, bytes_;
  std::map<Bytes, size_t> steps_left_;
};

// A node is busy if its event loop has worked for more than a third of the latest period.
class LoopLoad {
 public:
  static constexpr Duration kPeriod = Duration::millis(20);

  // `idle` is Host::idle_time(), which is 0 if the host does not measure it.
  void measure(Instant now, Duration idle) {
    if (idle_ != Duration{} && now - began_ < kPeriod) return;
    is_busy_ = idle_ != Duration{} && (idle - idle_) * 3 < (now - began_) * 2;
    began_ = now;
    idle_ = idle;
  }
  bool is_busy() const { return is_busy_; }

 private:
  Instant began_;
  Duration idle_;
  bool is_busy_ = false;
};

}  // namespace atolldb::region
