#include "crdt/rows/row_gaps.h"

#include <algorithm>
#include <utility>

namespace atolldb::crdt {

void RowGaps::walk(BytesView from, BytesView to, bool descending, const Visitor& visit,
                   const Walk& walk_rows) {
  Range left{Bytes(from), Bytes(to)};
  Range run = left;  // This is the part of the range beyond the last row that was not skipped.
  size_t skipped = 0;
  bool going = true;
  const auto visit_row = [&](BytesView key, BytesView row) {
    const Step step = visit(key, row);
    if (step == Step::skip) {
      ++skipped;
      return true;
    }
    if (std::exchange(skipped, 0) >= kRowsMin)
      add(descending ? Range{Bytes(key) + '\0', run.to} : Range{run.from, Bytes(key)});
    if (descending)
      run.to = key;
    else
      run.from.assign(key).push_back('\0');
    return going = step == Step::go_on;
  };
  while (going && left.from < left.to) {
    std::optional<Range> gap = next_gap(left, descending);
    const BytesView low = gap && descending ? gap->to : left.from,
                    high = gap && !descending ? gap->from : left.to;
    if (low < high) walk_rows(low, high, std::cref(visit_row));
    if (!gap) break;
    skipped += kRowsMin;
    if (descending)
      left.to = std::move(gap->from);
    else
      left.from = std::move(gap->to);
  }
  if (going && skipped >= kRowsMin) add(std::move(run));
}

// Returns the first gap that a walk over the range meets.
std::optional<RowGaps::Range> RowGaps::next_gap(const Range& within, bool descending) const {
  auto at = gaps_.upper_bound(descending ? within.to : within.from);
  if (descending && at != gaps_.begin() && (at == gaps_.end() || at->second >= within.to)) --at;
  if (at == gaps_.end() || at->first <= within.from || at->second >= within.to) return std::nullopt;
  return Range{at->second, at->first};
}

void RowGaps::add(Range gap) {
  auto at = gaps_.lower_bound(gap.from);
  if (at != gaps_.end() && at->second <= gap.from && gap.to <= at->first) return;
  for (; at != gaps_.end() && at->second <= gap.to; at = gaps_.erase(at)) {
    gap.from = std::min(gap.from, at->second);
    gap.to = std::max(gap.to, at->first);
  }
  gaps_.emplace_hint(at, std::move(gap.to), std::move(gap.from));
}

void RowGaps::fill(BytesView key) {
  const auto at = gaps_.upper_bound(key);
  if (at == gaps_.end() || key < at->second) return;
  Bytes from = std::exchange(at->second, Bytes(key) + '\0');
  if (at->second == at->first) gaps_.erase(at);
  if (from < key) gaps_.emplace(key, std::move(from));
}

}  // namespace atolldb::crdt
