#pragma once
// Brings the next rows of a background scan into memory, so that the event loop takes no page faults for them
// (docs/internals/storage.md, "More data than memory"). It serves one scan, and is owned by DiskStore.

#include <atomic>
#include <functional>
#include <utility>

#include "storage/files/worker_thread.h"
#include "storage/interface/store.h"

namespace atolldb::storage {

class ReadAhead final : private Worker {
 public:
  // The thread calls `touch` to read the rows of a step.
  explicit ReadAhead(std::function<void(const ScanStep&)> touch) : touch_(std::move(touch)) {
    thread_.start();
  }
  ~ReadAhead() override {
    is_stopped_ = true;
    thread_.join();
  }

  // Implements Store::read_ahead().
  bool read(ScanStep&& step) {
    if (is_reading_) return true;
    if (!step_.ranges.empty() && step.ranges.front().from == step_.ranges.front().from) return false;
    step_ = std::move(step);
    is_reading_ = true;
    thread_.wake();
    return true;
  }

 private:
  bool begin(Instant /*now*/) override { return is_reading_; }
  void complete(Instant /*now*/) override {
    touch_(step_);
    is_reading_ = false;
  }
  Instant wake_at() const override { return Instant::never(); }
  bool ended() const override { return is_stopped_; }
  void stop() override { is_stopped_ = true; }

  const std::function<void(const ScanStep&)> touch_;
  ScanStep step_;  // The thread owns this while `is_reading_` is set.
  std::atomic<bool> is_reading_{false}, is_stopped_{false};
  WorkerThread thread_{*this, "read-ahead"};
};

}  // namespace atolldb::storage
