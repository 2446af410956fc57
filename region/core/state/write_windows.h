#pragma once
// Measures how far each coordinating node lags behind the writes of this node's clients (rule 77). Small and
// large writes have separate windows. A window holds a fixed amount, plus what its node has just delivered.
//
// A write that waits for a lock or a failover says nothing about capacity. An answer therefore also takes all
// earlier writes out of its window, and a window without any answers is emptied after a while.

#include <cstdint>
#include <vector>

#include "crdt/base/time.h"
#include "region/core/state/reply_to.h"

namespace atolldb::region {

class WriteWindows {
 public:
  static constexpr size_t kLargeBytes = 16U << 10;

  static uint32_t index_of(NodeNumber coordinator, bool for_large) {
    return 2 * uint32_t{raw(coordinator)} + (for_large ? 1 : 0);
  }

  bool is_any_full() const { return full_ != 0; }
  bool has_room(uint32_t index) const { return index >= windows_.size() || !windows_[index].is_full; }
  LoadTicket add(Instant now, uint32_t index, size_t bytes);
  void note_answered(const LoadTicket& ticket);
  // `distance` is the round trip between the sites of a stretched region.
  void tick(Instant now, Duration distance);

 private:
  struct Window {
    uint64_t begun = 0, passed = 0;                // These count the bytes since the process started.
    uint64_t delivered = 0, delivered_before = 0;  // in the present period, and in the last one
    Instant moved;
    bool has_moved = false, is_full = false;
  };

  void judge(size_t index);

  std::vector<Window> windows_;
  uint32_t full_ = 0;
  Instant period_end_{INT64_MIN};
};

}  // namespace atolldb::region
