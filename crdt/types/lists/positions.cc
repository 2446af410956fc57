#include "crdt/types/lists/positions.h"

#include <algorithm>

#include "crdt/base/canary.h"

namespace atolldb::crdt::lists {

namespace {

// Timestamps have 60 bits until the year 2527. So many bits lie between two consecutive timestamps.
constexpr int kBitsBelowStamp = 35;
constexpr uint64_t kListStampMax = (uint64_t{1} << 60) - (uint64_t{1} << 50);
// An insertion that continues a run takes this fraction of its gap, and leaves the rest to the run.
constexpr ListPosition kShareOfRun = 1024;

// Concurrent writers see the same neighbours. This offset keeps room between the positions that they choose.
ListPosition scatter(const Writing& by, ListPosition below) {
  const uint64_t seed = by.hlc.value ^ (by.dot.counter << 16 | raw(by.dot.actor.node)) * 0x9e3779b97f4a7c15;
  return below == 0 ? 0 : Prng(seed).next() % below;
}

// Whether the items on one side were written one after the other towards the gap, and after the item beyond.
bool is_run(const std::vector<Neighbour>& side, const Neighbour& beyond) {
  return side.size() == kNeighbours && side.back().written >= beyond.written &&
         side.front().written > side.back().written &&
         std::ranges::is_sorted(side, std::greater(), &Neighbour::written);
}

}  // namespace

// The distance from the middle is the time, so the pushes of several regions interleave by their timestamps.
// The outermost item may lie further out than that, if its region's clock is ahead.
Result<ListPosition> position_to_push(const KeyRows& key, const Writing& by, End end, size_t items) {
  const auto outwards = [end](ListPosition position) {
    return end == End::right ? position : kListEnd - 1 - position;
  };
  ListPosition position =
      kListMiddle + (ListPosition{std::min(by.hlc.value, kListStampMax)} << kBitsBelowStamp);
  walk(key, end, [&](const Item& outermost) {
    if (!canary("push_by_clock_alone"))
      position = std::max(position, outwards(list_position(outermost.name.id)) + kListGap);
    return false;
  });
  position += scatter(by, ListPosition{1} << kBitsBelowStamp);
  if (position + items * kListGap < kListEnd) return outwards(position);
  return {Errc::too_large, "no position is left at this end of the list; remove the item at this end"};
}

Result<ListPosition> position_in_version(const KeyRows& key, const ListVersion& version, End end,
                                         size_t items) {
  const std::optional<RowName> outermost = row_at(key, end == End::right ? -1 : 0);
  const ListPosition from = outermost ? list_position(outermost->id) : version.middle();
  const auto beyond = [&](size_t gaps) {
    return end == End::right ? from + gaps * kVersionGap : from - gaps * kVersionGap;
  };
  if (version.contains(beyond(items))) return beyond(1);
  return {Errc::too_large, "one update has pushed too many items to a new list; push them in several steps"};
}

bool may_be_pushed(ListPosition position, Hlc hlc) {
  return (std::max(position, kListEnd - 1 - position) - kListMiddle) >> kBitsBelowStamp >= hlc.value;
}

// Halving a gap uses up one of its 40 or more bits. Repeated insertions at one place therefore stay close to
// the previous insertion instead.
Result<ListPosition> position_between(const std::vector<Neighbour>& left, const std::vector<Neighbour>& right,
                                      const Writing& by) {
  const ListPosition low = left.front().position, high = right.front().position, gap = high - low;
  if (gap < 2)
    return {Errc::too_large,
            "too many items were inserted at this place, and no position is left between the two neighbours; "
            "read the list, delete it, and push its items again"};
  const bool ascends = is_run(left, right.front()), descends = is_run(right, left.front());
  const ListPosition step = std::max<ListPosition>(1, gap / (ascends || descends ? kShareOfRun : 2));
  const ListPosition offset = step - step / 8 + scatter(by, step / 4);
  return descends ? high - offset : low + offset;
}

}  // namespace atolldb::crdt::lists
