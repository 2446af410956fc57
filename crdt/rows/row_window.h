#pragma once
// Hides the rows at both ends of one range of row keys. A draft uses this for the items that it has popped
// from a list, so that later walks need not pass them. A new window hides nothing.

#include <algorithm>
#include <array>
#include <utility>

#include "crdt/rows/rows.h"

namespace atolldb::crdt {

class RowWindow {
 public:
  // Also hides [begin, first) and [last, end). `begin` and `end` are the same in all calls.
  void narrow(const Bytes& begin, const Bytes& first, const Bytes& last, const Bytes& end) {
    last_ = end_.empty() ? last : std::min(last_, last);
    first_ = std::max(first_, first);
    begin_ = begin;
    end_ = end;
  }

  bool hides(BytesView key) const { return key < end_ && key >= begin_ && (key < first_ || key >= last_); }

  // Visits the rows of [from, to) that are not hidden. `walk_rows(from, to, visit)` walks the rows beneath,
  // in descending order if `kBack`.
  template <bool kBack, typename Walk>
  void walk(BytesView from, BytesView to, const Rows::Visitor& visit, const Walk& walk_rows) const {
    if (end_.empty()) return walk_rows(from, to, visit);
    using Range = std::pair<BytesView, BytesView>;
    std::array<Range, 3> shown{Range{from, begin_}, Range{first_, last_}, Range{end_, to}};
    if (kBack) std::swap(shown.front(), shown.back());
    bool going = true;
    const auto visit_shown = [&](BytesView key, BytesView row) { return going = visit(key, row); };
    for (const Range& range : shown) {
      const BytesView low = std::max(from, range.first), high = std::min(to, range.second);
      if (going && low < high) walk_rows(low, high, std::cref(visit_shown));
    }
  }

 private:
  Bytes begin_, first_, last_, end_;
};

}  // namespace atolldb::crdt
