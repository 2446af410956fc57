#include "region/core/state/lost_history.h"

#include <algorithm>

namespace atolldb::region {

bool LostHistory::contains(RegionId region, crdt::Hlc stamp) const {
  if (const auto end = ends_.find(region); end != ends_.end() && stamp >= end->second) return false;
  return std::ranges::any_of(
      gaps_, [&](const RegionGap& known) { return known.region == region && known.gap.contains(stamp); });
}

bool LostHistory::add(RegionGap added) {
  HistoryGap& gap = added.gap;
  const auto includes = [&](const RegionGap& known) {
    return known.region == added.region && known.gap.after <= gap.after && gap.before <= known.gap.before;
  };
  if (gap.before <= gap.after || std::ranges::any_of(gaps_, includes)) return false;
  const auto first = std::ranges::find_if(gaps_, [&](const RegionGap& known) {
    return std::pair(added.region, gap.after) < std::pair(known.region, known.gap.before);
  });
  auto last = first;
  for (; last != gaps_.end() && last->region == added.region && last->gap.after < gap.before; ++last)
    gap = {std::min(gap.after, last->gap.after), std::max(gap.before, last->gap.before)};
  gaps_.insert(gaps_.erase(first, last), added);
  if (static_cast<size_t>(std::ranges::count(gaps_, added.region, &RegionGap::region)) > kGapsOfRegionMax) {
    const auto oldest = std::ranges::find(gaps_, added.region, &RegionGap::region);
    oldest[1].gap.after = oldest->gap.after;
    gaps_.erase(oldest);
  }
  ends_.erase(added.region);
  has_unlogged_ = true;
  return true;
}

void LostHistory::note_present(RegionId region, const HistoryGap& gap) {
  add({region, gap});
  ends_[region] = gap.before;
}

}  // namespace atolldb::region
