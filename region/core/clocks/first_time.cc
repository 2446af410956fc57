#include "region/core/clocks/first_time.h"

#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
// No outage lasts this long. A longer lead comes from clocks that had lost the date.
constexpr uint64_t kOutageMaxMs = uint64_t{365} * 86'400'000;
// A longer outage may as well be a clock that is ahead.
constexpr int64_t kShortOutageMs = 30'000;

// Returns the peer whose time this node can take, or nullptr. The time of another region counts only if that
// region has not guessed it alone.
const ClockReading* find_time_holder(const ClockSurvey& survey) {
  const ClockReading *local = nullptr, *remote = nullptr;
  for (const ClockReading& one : survey.readings) {
    if (!one.has_time) continue;
    const bool is_safe =
        (one.decision.is_confirmed && one.decision.is_shared) || canary("far_guess_inherited");
    if (one.is_local && (local == nullptr || one.decision.version > local->decision.version)) local = &one;
    if (!one.is_local && is_safe && (remote == nullptr || one.data.high < remote->data.high)) remote = &one;
  }
  return local != nullptr ? local : remote;
}

// An outage leaves the lead as it was. This node may have missed a change, so the latest log counts.
const ClockReading& find_latest_lead(const ClockSurvey& survey) {
  const ClockReading* latest = &survey.own();
  if (canary("outdated_lead_resumed")) return *latest;
  for (const ClockReading& one : survey.readings) {
    const bool is_safe = one.is_local || (one.decision.is_confirmed && one.decision.is_shared) ||
                         one.decision.lead.ms < latest->decision.lead.ms;
    if (is_safe && one.data_ms > latest->data_ms) latest = &one;
  }
  return *latest;
}

// A clock may be as wrong as it was before the reboot, so each node supports two times.
size_t count_support(const ClockSurvey& survey, RegionId region, int64_t time, int64_t within) {
  return static_cast<size_t>(std::ranges::count_if(survey.readings, [&](const ClockReading& one) {
    return one.region == region && (one.clock.shows(time, within) || one.agreed.shows(time, within));
  }));
}

// Returns the times that the most nodes of a region support, or the median if three or more all disagree.
std::vector<int64_t> times_of_region(const ClockSurvey& survey, RegionId region) {
  std::vector<int64_t> times;
  std::vector<TimeBounds> clocks;
  size_t most = 0;
  for (const ClockReading& one : survey.readings) {
    if (one.region != region) continue;
    clocks.push_back(one.clock);
    for (const int64_t time : {one.clock.middle(), one.agreed.middle()}) {
      const size_t support = count_support(survey, region, time, AgreedTime::kAgreeMs);
      if (support > most) times.clear();
      most = std::max(most, support);
      if (support == most) times.push_back(time);
    }
  }
  if (2 * most < clocks.size()) return {median_of(std::move(clocks)).middle()};
  return times;
}

// Returns the time of a majority of clocks, or else the earliest time that the disks do not refute, because
// a late time would expire keys.
int64_t guess_agreed_time(const ClockSurvey& survey, int64_t earliest) {
  for (const ClockReading& one : survey.readings)
    if (survey.votes_for(one.clock.middle()).of_cluster) return one.clock.middle();
  // Regions whose clocks have never agreed keep their own times.
  std::vector<RegionId> regions{survey.own().region};
  for (const ClockReading& one : survey.readings)
    if (survey.own().decision.is_confirmed && std::ranges::count(regions, one.region) == 0 &&
        2 * survey.votes_for(one.clock.middle()).all >= survey.nodes)
      regions.push_back(one.region);
  std::vector<int64_t> times;
  for (const RegionId region : regions)
    for (const int64_t time : times_of_region(survey, region)) times.push_back(time);
  const int64_t latest_local = std::ranges::max(times_of_region(survey, survey.own().region));
  if (!canary("far_clock_replaces_refuted"))
    std::erase_if(times, [&](int64_t time) { return time > latest_local; });
  std::ranges::sort(times);
  const auto plausible = std::ranges::lower_bound(times, earliest - AgreedTime::kAgreeMs);
  return plausible == times.end() || canary("latest_clock_guessed") ? times.back() : *plausible;
}

// If the region's clocks only roughly agree, a further clock may side with the latest of them. Returns the
// lead that such a step would use up, so that it shortens no new TTL.
uint64_t undecided_ms(const ClockSurvey& survey, int64_t agreed) {
  if (2 * count_support(survey, survey.own().region, agreed, AgreedTime::kAgreeMs) >
          survey.local_readings() ||
      survey.local_readings() == survey.local_nodes || canary("third_clock_shortens_ttl"))
    return 0;
  int64_t latest = agreed;
  for (const ClockReading& one : survey.readings)
    if (one.is_local && !one.clock.shows(agreed) && one.clock.shows(agreed, kRoughlyAgreeMs))
      latest = std::max(latest, one.clock.middle());
  return static_cast<uint64_t>(latest - agreed);
}

FirstTime guess_time(const ClockSurvey& survey, Now now, uint64_t reached_ms) {
  const ClockReading& logged = find_latest_lead(survey);
  FirstTime out;
  crdt::Lead& lead = out.decision.lead = logged.decision.lead;
  const int64_t earliest = offset_of(lead.to_real(reached_ms), now);
  out.agreed = survey.refine(guess_agreed_time(survey, earliest));
  const bool has_regained_date =
      lead.ms > kOutageMaxMs && time_at(out.agreed + kShortOutageMs, now) >= logged.data_ms;
  // An unconfirmed lead may come from slow clocks that the reboot has corrected.
  const bool is_unconfirmed = !logged.decision.is_confirmed && !canary("guessed_lead_resumed");
  if (has_regained_date || is_unconfirmed || canary("outage_uses_lead")) lead = {};
  out.decision.is_confirmed = survey.votes_for(out.agreed).of_cluster;
  if (out.decision.is_confirmed) return out;
  if (const uint64_t ms = undecided_ms(survey, out.agreed); ms > 0)
    lead = {lead.at(time_at(out.agreed, now)) + ms};
  out.is_doubtful = reached_ms > 0 && std::abs(out.agreed - earliest) > kShortOutageMs;
  const auto in_cluster =
      static_cast<size_t>(std::ranges::count_if(survey.readings, [&](const ClockReading& one) {
        return one.clock.shows(out.agreed, kRoughlyAgreeMs);
      }));
  out.is_backed_by_cluster =
      2 * in_cluster >= survey.nodes || survey.nodes < 3 || survey.readings.size() == survey.nodes;
  out.is_backed_by_region =
      2 * count_support(survey, survey.own().region, out.agreed, kRoughlyAgreeMs) >= survey.local_nodes ||
      survey.local_readings() == survey.local_nodes;
  return out;
}

// Returns whether the middle of the bounds agrees with every time between them.
bool are_bounds_narrow(const TimeBounds& bounds) {
  return bounds.high - bounds.low <= 2 * AgreedTime::kAgreeMs;
}

// Estimates a peer's time from its bounds. After a slow round trip, their middle can be so far off that no
// right clock agrees with it. A time within the bounds that most of the heard local clocks show is then
// better.
int64_t estimate_time_within(const ClockSurvey& survey, const TimeBounds& bounds) {
  if (are_bounds_narrow(bounds)) return bounds.middle();
  const auto is_witness = [](const ClockReading& one) {
    return one.is_local && are_bounds_narrow(one.clock);
  };
  for (const ClockReading& one : survey.readings) {
    const int64_t time = one.clock.middle();
    if (!is_witness(one) || !bounds.shows(time, 0)) continue;
    const auto support = std::ranges::count_if(survey.readings, [&](const ClockReading& other) {
      return is_witness(other) && (other.clock.shows(time) || other.agreed.shows(time));
    });
    if (2 * static_cast<size_t>(support) > survey.local_readings()) return time;
  }
  return bounds.middle();
}

FirstTime inherit_time(const ClockSurvey& survey, const ClockReading& holder) {
  int64_t agreed = estimate_time_within(survey, holder.agreed);
  for (const TimeBounds& own : {survey.own().clock, survey.own().agreed})
    if (holder.agreed.shows(own.middle(), 0)) agreed = own.middle();
  return {.agreed = survey.refine(agreed), .decision = holder.decision, .is_inherited = true};
}
}  // namespace

FirstTime choose_first_time(const ClockSurvey& survey, Now now) {
  const ClockReading* holder = find_time_holder(survey);
  if (holder != nullptr && holder->is_local) return inherit_time(survey, *holder);
  uint64_t reached_ms = 0, version = 0;
  for (const ClockReading& one : survey.readings) {
    if (!one.is_local) continue;
    reached_ms = std::max({reached_ms, one.data_ms, one.stamp_ms});
    version = std::max(version, one.decision.version);
  }
  FirstTime out = holder != nullptr ? inherit_time(survey, *holder) : guess_time(survey, now, reached_ms);
  // A few nodes must not overrule the time that the rest of their region may have kept.
  out.decision.version = 2 * survey.local_readings() > survey.local_nodes ? version + 1 : 0;
  const uint64_t agreed_ms = time_at(out.agreed, now);
  if (reached_ms > out.decision.lead.to_data(agreed_ms) + AgreedTime::kAgreeMs) {
    out.decision.lead = {reached_ms - agreed_ms};
    out.decision.is_shared = false;
  }
  return out;
}

}  // namespace atolldb::region
