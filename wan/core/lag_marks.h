#pragma once
// Measures how far the receiver of a stream lags behind the sender's plain watermarks. Only reports use the
// result. Streams owns one object for each incoming stream.
//
// Invariant: the oldest pending watermark stays until it is reached, so a receiver with a steady lag
// keeps reaching watermarks.

#include <vector>

#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"

namespace atolldb::wan {

class LagMarks {
 public:
  void add(crdt::Hlc stamp, const crdt::DotSet& clock) {
    if (stamp < (pending_.empty() ? covered_ : pending_.back().stamp)) return;
    if (pending_.size() == kPendingMax) merge_closest();
    pending_.push_back({stamp, clock});
  }
  void advance(const crdt::DotSet& committed) {
    auto mark = pending_.begin();
    for (; mark != pending_.end() && committed.covers(mark->clock); ++mark) covered_ = mark->stamp;
    pending_.erase(pending_.begin(), mark);
  }
  // A receiver that has reached no watermark yet lags at least since the first one.
  uint64_t behind_ms() const {
    if (pending_.empty()) return 0;
    return pending_.back().stamp.wall_ms() - (covered_ == crdt::Hlc{} ? first_ms() : covered_.wall_ms());
  }

 private:
  static constexpr size_t kPendingMax = 16;
  struct Mark {
    crdt::Hlc stamp;
    crdt::DotSet clock;
  };

  uint64_t first_ms() const { return pending_.front().stamp.wall_ms(); }
  // Drops the watermark whose neighbours are closest in time, so the others stay evenly spread.
  void merge_closest() {
    const auto gap = [](auto mark) { return mark[1].stamp.value - mark[-1].stamp.value; };
    auto closest = pending_.begin() + 1;
    for (auto mark = closest; mark + 1 != pending_.end(); ++mark)
      if (gap(mark) < gap(closest)) closest = mark;
    closest[1].clock.join(closest->clock);
    pending_.erase(closest);
  }

  std::vector<Mark> pending_;  // These watermarks name updates that are uncommitted here, the oldest first.
  crdt::Hlc covered_;          // the newest watermark whose updates are all committed here
};

}  // namespace atolldb::wan
