#include "region/core/state/lost_history.h"

#include <algorithm>
#include <utility>

namespace atolldb::region {

bool LostHistory::contains(RegionId region, crdt::Hlc stamp) const {
  if (const auto end = ends_.find(region); end != ends_.end() && stamp >= end->second.stamp) return false;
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
  End& end = ends_[region];
  if (end.stamp == gap.before) return;
  has_unlogged_ = has_unlogged_ || end.is_lasting;
  end = {gap.before};
}

bool LostHistory::take_unlogged(crdt::Hlc now) {
  for (auto& entry : ends_) {
    const auto is_ahead = [&](const RegionGap& known) {
      return known.region == entry.first && known.gap.before > now;
    };
    if (!entry.second.is_lasting && std::ranges::none_of(gaps_, is_ahead))
      entry.second.is_lasting = has_unlogged_ = true;
  }
  return std::exchange(has_unlogged_, false);
}

GapEnds LostHistory::lasting_ends() const {
  GapEnds out;
  for (const auto& [region, end] : ends_)
    if (end.is_lasting) out.emplace_back(region, end.stamp);
  return out;
}

void LostHistory::restore(const std::vector<RegionGap>& gaps, const GapEnds& ends) {
  for (const RegionGap& gap : gaps) add(gap);
  ends_.clear();
  for (const auto& [region, stamp] : ends) ends_[region] = {stamp, true};
  has_unlogged_ = false;
}

}  // namespace atolldb::region
