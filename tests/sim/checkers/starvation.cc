#include "tests/sim/checkers/starvation.h"

#include <algorithm>
#include <string>

#include "region/core/formats/entry.h"

namespace atolldb::sim {

namespace {
// Elections, syncs and the longest timeout of a stream end within this time after a fault.
constexpr Duration kStreamsRecoverWithin = Duration::seconds(30);
constexpr Duration kUpdateArrivesWithin = Duration::seconds(5);

// Returns the time from which the fault explains no delay. A change of the regions has no planned end.
Instant recovery_from(const PlannedFault& fault, const Plan& plan) {
  if (fault.kind == FaultKind::lose_region || fault.kind == FaultKind::add_region ||
      fault.kind == FaultKind::remove_region || fault.kind == FaultKind::give_up_region)
    return Instant::never();
  return std::min(fault.at + fault.lasts, plan.ends) + kStreamsRecoverWithin;
}

// Returns when the first undisturbed period of this length ends, counted from `from` on.
Instant end_of_undisturbed(const Plan& plan, Instant from, Duration length) {
  for (const PlannedFault& fault : plan.faults) {
    if (fault.at > from + length) break;
    from = std::max(from, recovery_from(fault, plan));
    if (from == Instant::never()) return from;
  }
  return from + length;
}

// A region can suffer beyond the planned end of a fault, for example while it regains a lost disk.
bool is_calm_before(const Evidence& e, uint32_t region, Instant when) {
  return std::ranges::any_of(e.calm, [&](const Calm& calm) {
    const bool has_recovered = calm.from == Instant{} || calm.from + kStreamsRecoverWithin <= when;
    return calm.region == region && !calm.but_for && has_recovered && when <= calm.to;
  });
}

bool has_to_travel(const Evidence& e, const Update& update) {
  return update.held.size() >= e.w && update.epoch != region::kLoneEpoch &&
         update.kind != UpdateKind::superseded && e.had[raw(update.partition)].contains(update.dot) &&
         !e.facts.is_late(update);
}
}  // namespace

Verdict check_starvation(const Evidence& evidence, const Plan& plan, Duration on_slow_links) {
  Verdict verdict{"starvation"};
  if (plan.clock_jumps) return verdict;  // ClockJumps causes faults that the plan does not list.
  const uint32_t founders = plan.world.regions - plan.world.spare_regions;
  for (const Update& update : evidence.facts.updates()) {
    const Instant due = end_of_undisturbed(plan, update.issued, kUpdateArrivesWithin + on_slow_links);
    if (due == Instant::never() || update.region >= founders || !has_to_travel(evidence, update)) continue;
    for (uint32_t to = 0; to < founders; ++to) {
      if (to == update.region) continue;
      ++verdict.judged;
      if (update.entered[to] <= due || !is_calm_before(evidence, update.region, due) ||
          !is_calm_before(evidence, to, due))
        continue;
      verdict.fail("partition " + std::to_string(raw(update.partition)) + " starves: update " +
                       to_string(update.dot) + " has not reached region r" + std::to_string(to) + " after " +
                       std::to_string((due - update.issued).as_millis()) + " ms",
                   {update.key});
    }
  }
  return verdict;
}

}  // namespace atolldb::sim
