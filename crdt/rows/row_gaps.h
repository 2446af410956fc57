#pragma once
// Remembers the ranges of row keys in which walks have found nothing of use, so that later walks jump over
// them. Without this, each read of a draft would pass all rows that the draft has removed.
//
// Invariant: the gaps are disjoint, and hold only rows that a walk would skip. The owner must therefore call
// fill() for each row that walks may no longer skip.

#include <map>

#include "crdt/rows/rows.h"

namespace atolldb::crdt {

class RowGaps {
 public:
  // Passing fewer rows than this is cheaper than the seek that a gap needs.
  static constexpr size_t kRowsMin = 8;

  enum class Step : uint8_t { skip, go_on, stop };
  using Visitor = std::function<Step(BytesView key, BytesView row)>;
  using Walk = std::function<void(BytesView from, BytesView to, const Rows::Visitor& visit)>;

  // Visits the rows of [from, to) outside the gaps. `walk_rows` must walk in the given direction.
  void walk(BytesView from, BytesView to, bool descending, const Visitor& visit, const Walk& walk_rows);
  void fill(BytesView key);

 private:
  struct Range {
    Bytes from, to;
  };

  std::optional<Range> next_gap(const Range& within, bool descending) const;
  void add(Range gap);

  std::map<Bytes, Bytes, std::less<>> gaps_;  // This maps the end of each gap to its beginning.
};

}  // namespace atolldb::crdt
