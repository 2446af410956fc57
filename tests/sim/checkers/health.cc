#include "tests/sim/checkers/health.h"

#include <algorithm>
#include <utility>

namespace atolldb::sim {

using region::HealthReason;
using region::HealthState;

namespace {
constexpr Duration kHealthSampledEvery = Duration::millis(250);
// These bounds include the longest timeouts of the failure detector.
constexpr Duration kDownWithin = Duration::seconds(12), kSomebodyReadyWithin = Duration::seconds(25);
constexpr Duration kOutageAtLeast = Duration::seconds(4), kReturnWaitAtMost = Duration::seconds(600);
constexpr Duration kReturnWaitAtLeast = Duration::seconds(55), kAllReadyWithin = Duration::seconds(40);

// A region that does not hear the serving regions may return early, and a lost disk forgets writes.
bool has_only_process_faults(const Plan& plan) {
  using enum FaultKind;
  constexpr FaultKind kOfProcesses[] = {kill, power_loss, drain, pause, slow_disk, kill_region, blackout};
  return has_right_clocks(plan) && std::ranges::all_of(plan.faults, [&](const PlannedFault& fault) {
           return std::ranges::count(kOfProcesses, fault.kind) > 0;
         });
}

bool disagree_on_time(World& world) {
  uint64_t earliest_ms = UINT64_MAX, latest_ms = 0;
  for (uint32_t i = 0; i < world.machines(); ++i) {
    if (!world.serves(i) || !world.belongs(i)) continue;
    const uint64_t ms = world.engine(i).agreed_time_ms(world.clock(i).now(world.now()));
    earliest_ms = std::min(earliest_ms, ms);
    latest_ms = std::max(latest_ms, ms);
  }
  return latest_ms > earliest_ms + static_cast<uint64_t>(kAllReadyWithin.as_millis()) / 2;
}

// Tracks since when a condition has held, and returns for how long.
Duration time_held(bool holds, std::optional<Instant>& since, Instant now) {
  since = holds ? since.value_or(now) : std::optional<Instant>();
  return now - since.value_or(now);
}
}  // namespace

HealthChecker::HealthChecker(World& world, const Plan& plan)
    : world_(world),
      judges_returns_(has_only_process_faults(plan)),
      first_revision_(world.revision().number),
      machines_(world.machines()),
      outages_(world.options().regions) {
  world_.at(world_.now() + kHealthSampledEvery, [this] { sample(); });
}

void HealthChecker::sample() {
  for (uint32_t i = 0; i < world_.machines(); ++i)
    machines_[i].health = world_.serves(i) ? std::optional(world_.engine(i).health()) : std::nullopt;
  check_somebody_is_ready();
  const bool has_first_ring = world_.revision().number == first_revision_;
  for (uint32_t i = 0; i < world_.machines() && has_first_ring; ++i) check_down(i);
  for (uint32_t r = 0; r < outages_.size() && has_first_ring && judges_returns_; ++r)
    if (world_.has_region(r)) check_return(r);
  world_.at(world_.now() + kHealthSampledEvery, [this] { sample(); });
}

void HealthChecker::check_down(uint32_t machine) {
  const WorldOptions& options = world_.options();
  uint32_t running = 0;
  for (uint32_t j = 0; j < options.nodes; ++j)
    running += machines_[world_.machine(world_.region_of(machine), j)].health ? 1 : 0;
  Machine& one = machines_[machine];
  const uint32_t needed = std::min({options.r, options.w, options.nodes - options.spares});
  const bool is_alone = one.health && world_.belongs(machine) && running < needed && !options.clones;
  if (one.generation != world_.generation(machine)) one.alone_since.reset();
  one.generation = world_.generation(machine);
  if (time_held(is_alone, one.alone_since, world_.now()) < kDownWithin) return;
  ++verdict_.judged;
  if (one.health->state != HealthState::down)
    verdict_.fail(world_.name(machine) + " has long had no quorum, but is " +
                  std::string(name_of(one.health->state)));
}

void HealthChecker::check_somebody_is_ready() {
  const bool is_any_ready =
      std::ranges::any_of(machines_, [](const Machine& one) { return one.health && one.health->is_ready(); });
  for (uint32_t i = 0; i < world_.machines(); ++i) {
    Machine& one = machines_[i];
    const bool waits = one.health && !one.health->lacks_quorums && !world_.options().clones &&
                       (one.health->state == HealthState::returning ||
                        one.health->reason == HealthReason::certificate_expired ||
                        one.health->reason == HealthReason::disk_hung);
    verdict_.judged += waits ? 1 : 0;
    if (time_held(waits && !is_any_ready, one.waiting_since, world_.now()) > kSomebodyReadyWithin)
      verdict_.fail(world_.name(i) + " has a quorum and waits as " +
                    std::string(name_of(one.health->reason)) + ", although no node is ready");
  }
}

bool HealthChecker::do_others_serve(uint32_t region) const {
  for (uint32_t i = 0; i < world_.machines(); ++i) {
    const auto& health = machines_[i].health;
    if (world_.belongs(i) && world_.region_of(i) != region && !(health && health->is_ready())) return false;
  }
  return true;
}

// Returns the updates that each other region has made, and that all of its replicas have.
HealthChecker::Writes HealthChecker::writes_of_others(uint32_t region) const {
  Writes writes(world_.options().partitions);
  for (uint32_t p = 0; p < writes.size(); ++p)
    for (uint32_t other = 0; other < outages_.size(); ++other) {
      if (other == region || !world_.has_region(other)) continue;
      const PartitionId id{static_cast<uint16_t>(p)};
      const auto replicas = world_.ring(other).replicas(id);
      crdt::DotSet common;
      for (const auto& entry : world_.facts().had(world_.machine(replicas.front()), id).entries())
        if (world_.region_of(world_.machine(entry.actor.node)) == other)
          common.append(crdt::DotSet::Entry(entry));
      for (const NodeNumber replica : replicas)
        common.subtract(crdt::minus(common, world_.facts().had(world_.machine(replica), id)));
      writes[p].join(common);
    }
  return writes;
}

void HealthChecker::check_return(uint32_t region) {
  bool is_returning = false, is_back = false;
  for (uint32_t j = 0; j < world_.options().nodes; ++j)
    if (const auto& health = machines_[world_.machine(region, j)].health) {
      is_returning |= health->state == HealthState::returning;
      is_back |= !health->is_out();
    }
  Outage& outage = outages_[region];
  const Instant now = world_.now();
  if (!do_others_serve(region) || (outage.is_returning && now - outage.sampled_at > kReturnWaitAtLeast)) {
    outage = {};
  } else if (is_back) {
    const Outage ended = std::exchange(outage, {});
    for (uint32_t p = 0; p < ended.earlier.size() && ended.is_returning; ++p) {
      const PartitionId id{static_cast<uint16_t>(p)};
      crdt::DotSet missing = ended.earlier[p];
      for (const NodeNumber replica : world_.ring(region).replicas(id))
        missing.subtract(world_.facts().had(world_.machine(replica), id));
      ++verdict_.judged;
      if (!missing.empty())
        verdict_.fail("region " + world_.topology().regions[region].name + " has returned without " +
                      std::to_string(missing.size()) + " earlier updates of partition " + std::to_string(p));
    }
  } else if (is_returning) {
    outage.is_returning = true;
    outage.since.reset();
  } else if (time_held(true, outage.since, now) >= kOutageAtLeast &&
             now - outage.sampled_at >= Duration::seconds(1)) {
    outage.earlier = std::exchange(outage.latest, writes_of_others(region));
    outage.sampled_at = now;
  }
}

Verdict HealthChecker::finish(bool has_converged) {
  std::string unready;
  const auto are_all_ready = [&] {
    unready.clear();
    for (uint32_t i = 0; i < world_.machines(); ++i) {
      if (!world_.serves(i) || !world_.belongs(i)) continue;
      const region::HealthSigns health = world_.engine(i).health();
      if (health.is_out() || health.has_hung_disk)
        unready += " " + world_.name(i) + " (" + std::string(name_of(health.reason)) + ")";
    }
    return unready.empty();
  };
  if (!has_converged) return verdict_;
  ++verdict_.judged;
  if (world_.run_until(are_all_ready, kAllReadyWithin, kHealthSampledEvery)) return verdict_;
  // Nodes that disagree on the time cannot tell which writes they have missed, and wait for their limit.
  if (!disagree_on_time(world_) || !world_.run_until(are_all_ready, kReturnWaitAtMost, Duration::seconds(1)))
    verdict_.fail("the cluster has converged, but these nodes turn applications away:" + unready);
  return verdict_;
}

}  // namespace atolldb::sim
