#include "region/core/clocks/clock_survey.h"

#include <map>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

TimeBounds median_of(std::vector<TimeBounds> times) {
  const auto middle = times.begin() + (std::ssize(times) - 1) / 2;
  std::ranges::nth_element(times, middle, {}, &TimeBounds::low);
  const int64_t low = middle->low;
  std::ranges::nth_element(times, middle, {}, &TimeBounds::high);
  return {low, middle->high};
}

ClockReading reading_of(const ClockAnswer& answer, Now now, int64_t round_trip_ms) {
  // A peer's times are bounded, so that no sum of them overflows.
  const auto bounded = [](uint64_t ms) { return std::min(ms, crdt::kDeadlineMax); };
  const auto bounds_of = [&](uint64_t ms) {
    constexpr int64_t kRoundingMs = 2;
    const int64_t low = offset_of(bounded(ms), now);
    return TimeBounds{low - kRoundingMs, low + round_trip_ms + kRoundingMs};
  };
  TimeDecision decision = answer.decision;
  const crdt::Lead lead = decision.lead;
  decision.lead = {bounded(lead.ms), bounded(lead.surplus_ms), bounded(lead.shrunk_at_ms)};
  return {.has_time = answer.has_time,
          .is_imposed = answer.is_imposed,
          .clock = bounds_of(answer.wall_ms),
          .agreed = bounds_of(answer.agreed_ms),
          .data = bounds_of(answer.data_ms),
          .data_ms = bounded(answer.data_ms),
          .stamp_ms = bounded(answer.stamp_ms),
          .decision = decision};
}

ClockSurvey::Votes ClockSurvey::votes_for(int64_t time, std::optional<int64_t> unless) const {
  Votes votes;
  bool spans_regions = nodes == local_nodes;
  RegionId previous{};
  for (const ClockReading& one : readings) {
    if (!one.clock.shows(time) || (unless && one.clock.shows(*unless))) continue;
    if (votes.all++ > 0 && one.region != previous) spans_regions = true;
    previous = one.region;
    if (one.is_local) ++votes.local;
  }
  votes.of_cluster = 2 * votes.all > nodes && spans_regions;
  if (canary("clocks_up_are_majority")) votes.of_cluster = 2 * votes.all > running.size();
  votes.of_region = 2 * votes.local > local_nodes;
  return votes;
}

bool ClockSurvey::is_unopposed(int64_t time) const {
  if (canary("far_clocks_outvote_region")) return true;
  std::map<RegionId, int> margins;
  for (const RegionId region : running) --margins[region];
  for (const ClockReading& one : readings)
    if (one.clock.shows(time)) margins[one.region] += 2;
  return std::ranges::all_of(margins, [](const auto& one) { return one.second > 0; });
}

int64_t ClockSurvey::refine(int64_t time) const {
  std::vector<TimeBounds> agreeing;
  agreeing.reserve(readings.size());
  for (const ClockReading& one : readings)
    if (one.clock.shows(time)) agreeing.push_back(one.clock);
  if (agreeing.empty()) return time;
  return median_of(std::move(agreeing)).nearest(own().clock.shows(time) ? own().clock.middle() : time);
}

size_t ClockSurvey::local_readings() const {
  return static_cast<size_t>(std::ranges::count_if(readings, &ClockReading::is_local));
}

}  // namespace atolldb::region
