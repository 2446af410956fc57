#pragma once
// Sets the rate at which a node sends and receives moving partitions, so that moves use the capacity that
// clients leave. The rate rises while moves use it and the node has spare capacity, and is halved when the
// node has none. A node has spare capacity if its event loop is idle for a third of the time, and its
// disk keeps up. Sender and receiver each have their own pace, so the busier node decides.
//
// The rate never falls below topology::kMoveBytesPerSecond, so every move ends. If an operator has set a
// limit, the node sends at up to that rate, however busy it is.

#include <array>
#include <cstdint>
#include <optional>

#include "crdt/base/time.h"
#include "topology/revision.h"

namespace atolldb::region {

class MovePace {
 public:
  // Each step may use the whole rate, so that no step starves another.
  enum class Step : uint8_t { send, fetch, merge };
  // A step may catch up on this much unused time. Clients wait during such a burst.
  static constexpr Duration kBurst = Duration::millis(20);

  struct Sample {
    Instant now;
    Duration idle;  // Host::idle_time()
    bool has_room = true;
  };
  // Call this in every tick while partitions move. `limit` is Revision::bytes_per_second.
  void observe(const Sample& sample, uint64_t limit);

  bool allows(Step step, Instant now) const { return budgets_[static_cast<size_t>(step)].next <= now; }
  void spend(Step step, uint64_t bytes, Instant now);
  bool has_spare_capacity() const { return has_spare_capacity_; }

 private:
  struct Budget {
    Instant next{INT64_MIN};  // The bytes so far are paid for at this time.
    uint64_t bytes = 0;       // in the current interval
  };
  std::array<Budget, 3> budgets_;
  std::optional<Sample> interval_;  // the interval's first sample, with `has_room` of all its samples
  uint64_t rate_ = topology::kMoveBytesPerSecond, limit_ = topology::kNoMoveLimit;
  bool has_spare_capacity_ = false;
};

}  // namespace atolldb::region
