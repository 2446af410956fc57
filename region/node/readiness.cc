#include "region/node/readiness.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/request/quorums.h"

namespace atolldb::node {

using region::HealthReason;
using region::HealthState;

namespace {
constexpr Duration kHealthEvery = Duration::millis(90);  // An idle node ticks every 100 ms.
constexpr Duration kReadinessCheckEvery = Duration::seconds(1), kReadinessGrace = Duration::seconds(2);
constexpr Duration kDiskHungAfter = Duration::seconds(5), kPauseIsOutageAfter = Duration::seconds(3);
constexpr Duration kUnreadyWhileCatchingUp = Duration::seconds(60);
// The load balancers of a cluster from before format 17 may have no backup servers in other regions.
constexpr Duration kReturnWait = Duration::seconds(600), kReturnWaitOfOlderCluster = Duration::seconds(60);
constexpr uint64_t kCaughtUpLagMs = 1'000;

// Tracks since when a condition has held, and returns whether it has outlasted the grace period.
bool has_lasted(bool holds, std::optional<Instant>& since, const region::NodeState& state) {
  if (!holds)
    since.reset();
  else if (!since)
    since = state.now.monotonic;
  return holds && state.now.monotonic - *since >= kReadinessGrace + state.peers.distance() * 2;
}

HealthReason fault_of(const region::HealthSigns& health) {
  if (health.has_hung_disk) return HealthReason::disk_hung;
  return health.has_expired_certificate ? HealthReason::certificate_expired : HealthReason::none;
}

bool is_healthy(const region::HealthSigns& health) {
  return health.is_ready() && !health.lacks_quorums && fault_of(health) == HealthReason::none;
}

bool contains(const std::vector<RegionId>& regions, RegionId region) {
  return std::ranges::count(regions, region) > 0;
}

void add_region(std::vector<RegionId>& regions, RegionId region) {
  if (!contains(regions, region)) regions.push_back(region);
}
}  // namespace

void Readiness::tick() {
  if (!updated_at_ || node_.state().now.monotonic - *updated_at_ >= kHealthEvery) update();
}

void Readiness::update(std::optional<bool> serves_all) {
  const region::NodeState& state = node_.state();
  region::HealthSigns health;
  health.has_hung_disk = node_.disk_watch().stalled_for() >= kDiskHungAfter;
  health.has_expired_certificate = state.host.has_expired_certificate();
  const QuorumSurvey::Quorums quorums = survey_.update(health.has_hung_disk);
  health.lacks_quorums = quorums.lacks_some;
  node_.host().is_cut_off = (quorums.lacks_all || (quorums.lacks_some && quorums.is_in_minority)) &&
                            !region::has_loose_quorums(state.home());

  const Others others = survey_peers();
  lag_ms_ = lag_behind_ms(others.serving_regions);
  const HealthReason down = why_down(quorums, others);
  if (has_paused() || down != HealthReason::none) gate_.note_outage(state.now.monotonic);
  if (!state.has_other_regions())
    gate_.confirm();
  else if (down == HealthReason::none && !quorums.lacks_all)
    health.absent_regions = static_cast<uint16_t>(advance_return(others));
  health.is_provisional = !gate_.is_confirmed();

  HealthReason avoid = why_unfit();
  if (avoid != HealthReason::none)
    served_at_.reset();
  else if (!serves_partitions(serves_all))
    avoid = HealthReason::partitions_unserved;
  // The clients of a stretched cluster's site would reach the other sites over the same slow links.
  if (avoid == HealthReason::none && others.has_healthy_node && !state.topology.is_stretched() &&
      node_.fitness().slow_watch().is_slow(state.self))
    avoid = HealthReason::slow_links;
  if (others.has_healthy_node && fault_of(health) != HealthReason::none && avoid != HealthReason::stopping)
    avoid = fault_of(health);

  is_ready_with_any_lag_ = down == HealthReason::none && avoid == HealthReason::none;
  if (down != HealthReason::none)
    health.state = HealthState::down, health.reason = down;
  else if (!gate_.is_open())
    health.state = HealthState::returning, health.reason = gate_.why_closed();
  else if (avoid != HealthReason::none)
    health.state = HealthState::avoid, health.reason = avoid;
  publish(health);
}

void Readiness::publish(const region::HealthSigns& health) {
  const region::HealthSigns before = std::exchange(node_.host().health, health);
  if (health.state == before.state) return;
  node_.state().note(LogLevel::info, "health has changed state=" + std::string(name_of(health.state)) +
                                         " reason=" + std::string(name_of(health.reason)));
}

Readiness::Others Readiness::survey_peers() const {
  Others out;
  out.heard.hears_all_regions = true;
  for (const auto& [number, peer] : node_.state().peers.all()) {
    if (peer.up) add_region(out.up_regions, peer.region);
    if (!peer.up) {
      out.heard.hears_all_regions &= peer.local;
    } else if (!has_feature(peer, region::Feature::health)) {
      // An older node is ready whatever its lag.
      out.heard.own_region_is_confirmed |= peer.local && peer.vote;
      if (!peer.local) add_region(out.mixed_regions, peer.region);
    } else if (peer.local) {
      const bool is_open = !peer.health.is_out() && !peer.health.lacks_quorums;
      out.heard.own_region_serves |= is_open;
      out.heard.own_region_is_confirmed |= is_open && !peer.health.is_provisional;
      out.heard.own_region_is_behind |= peer.health.reason == HealthReason::region_behind;
      out.heard.own_region_is_unstable |= peer.health.reason == HealthReason::unstable;
      out.has_healthy_node |= is_healthy(peer.health);
    } else if (peer.health.is_ready() && !peer.health.lacks_quorums) {
      add_region(out.serving_regions, peer.region);
      if (!peer.health.is_provisional) add_region(out.confirmed_regions, peer.region);
      out.has_healthy_node |= is_healthy(peer.health);
    } else if (peer.health.is_out()) {
      add_region(out.out_regions, peer.region);
    }
  }
  out.heard.other_region_serves = !out.serving_regions.empty();
  return out;
}

// The merge of a large update also silences a node, but that is load, and no outage.
bool Readiness::has_paused() {
  const region::NodeState& state = node_.state();
  const Duration suspended = state.host.suspended_time();
  const Duration slept = suspended - std::exchange(suspended_, suspended);
  const std::optional<Instant> before = std::exchange(updated_at_, state.now.monotonic);
  return before &&
         state.now.monotonic - *before + slept >= kPauseIsOutageAfter + state.peers.merge_pause(state.now);
}

HealthReason Readiness::why_down(const QuorumSurvey::Quorums& quorums, const Others& others) {
  const bool lacks_some = has_lasted(quorums.lacks_some, lacks_some_since_, node_.state());
  if (has_lasted(quorums.lacks_all, lacks_all_since_, node_.state())) return HealthReason::no_quorum;
  return lacks_some && others.heard.other_region_serves ? HealthReason::partial_quorum : HealthReason::none;
}

// Returns the regions whose writes the serving regions should pass on.
uint64_t Readiness::advance_return(const Others& others) {
  const region::NodeState& state = node_.state();
  if (state.own.start <= 1 && !state.own.joining) gate_.note_first_start();
  if (gate_.is_confirmed()) {
    gate_.advance(state.now.monotonic, others.heard, {});
    return 0;
  }
  for (const RegionId region : others.out_regions)
    if (!contains(others.serving_regions, region) && !canary("failed_region_is_awaited"))
      add_region(failed_regions_, region);
  if (!gate_.has_followed()) failed_regions_.clear();
  for (const RegionId region : others.up_regions)
    if (!canary("heard_region_is_relayed")) add_region(heard_regions_, region);
  if (!gate_.is_open()) heard_regions_.clear();
  const std::vector<RegionId> missed = regions_with_missed_writes();
  const uint64_t absent = absent_regions(others, missed);
  gate_.advance(state.now.monotonic, others.heard, progress_of_return(others, missed, absent));
  if (gate_.is_confirmed()) return 0;
  if (gate_.since_return(state.now.monotonic) < return_wait()) return absent;
  if (gate_.why_closed() == HealthReason::region_behind)
    state.note(
        LogLevel::warn,
        "the region has not caught up within return_wait_s, and reports that it is ready with old data");
  gate_.confirm();
  return 0;
}

// The moment of the return is converted at each call, because a restarted node may still correct its time.
uint64_t Readiness::returned_at_ms() const {
  const region::NodeState& state = node_.state();
  return state.agreed_time_ms() - static_cast<uint64_t>(gate_.since_return(state.now.monotonic).as_millis());
}

// Returns the other regions that have not reported that all their writes from before the return are here.
std::vector<RegionId> Readiness::regions_with_missed_writes() const {
  const region::NodeState& state = node_.state();
  std::vector<RegionId> regions = state.present;
  std::erase_if(regions, [&](RegionId one) { return one == state.region || contains(failed_regions_, one); });
  for (const auto& [region, until_ms] : streams_.shipments().until_ms(state.topology.placement.partitions))
    if (until_ms >= returned_at_ms()) std::erase(regions, region);
  return regions;
}

// Returns the bits of the regions whose writes have to come through a serving region. Applications write
// elsewhere until the gate opens, so a closed gate also asks for a region that fails late in the return.
uint64_t Readiness::absent_regions(const Others& others, const std::vector<RegionId>& missed) const {
  if (others.serving_regions.empty() || gate_.has_followed() || canary("absent_region_is_forgotten"))
    return 0;
  const region::NodeState& state = node_.state();
  uint64_t regions = 0;
  for (const RegionId region : gate_.is_open() || canary("late_failure_is_ignored") ? missed : state.present)
    if (region != state.region && !contains(others.serving_regions, region) &&
        !contains(heard_regions_, region))
      regions |= wan::Shipments::bit_of(region);
  for (const topology::RegionState& other : state.revision.regions)
    if (other.step == topology::RegionStep::levelling && !canary("departed_region_is_forgotten"))
      regions |= wan::Shipments::bit_of(other.region);
  return regions;
}

ReturnGate::Progress Readiness::progress_of_return(const Others& others, const std::vector<RegionId>& missed,
                                                   uint64_t absent) const {
  const region::NodeState& state = node_.state();
  const uint64_t since_ms = canary("old_relay_counts") ? 1 : returned_at_ms();
  // An older node ignores the request to pass writes on.
  const auto is_relaying = [&](RegionId region) {
    return !contains(others.mixed_regions, region) &&
           !streams_.shipments().has_passed_on(region, absent, since_ms, state.topology.placement.partitions);
  };
  const auto is_far_ahead = [&](RegionId region) {
    return contains(missed, region) &&
           (canary("silence_closes_gate")
                ? streams_.excess_lag_ms(region) >= kCaughtUpLagMs
                : streams_.reports_backlog(region, gate_.since_return(state.now.monotonic)));
  };
  const bool has_served_writes = std::ranges::none_of(others.serving_regions, [&](RegionId region) {
    return contains(missed, region) || is_relaying(region);
  });
  const bool has_followed = has_served_writes && !others.confirmed_regions.empty();
  return {
      .has_caught_up = has_served_writes && lag_ms_ && *lag_ms_ < kCaughtUpLagMs,
      .has_followed = has_followed,
      .is_complete = (has_served_writes && missed.empty()) || (has_followed && canary("one_region_confirms")),
      .is_far_behind = std::ranges::any_of(others.confirmed_regions, is_far_ahead),
      .awaits_relay = std::ranges::any_of(others.confirmed_regions, is_relaying)};
}

std::optional<uint64_t> Readiness::lag_behind_ms(const std::vector<RegionId>& regions) const {
  uint64_t longest_ms = 0;
  for (const RegionId region : regions) {
    if (region == node_.state().region) continue;
    const std::optional<uint64_t> ms = streams_.excess_lag_ms(region);
    if (!ms) return std::nullopt;
    longest_ms = std::max(longest_ms, *ms);
  }
  return longest_ms;
}

std::optional<uint64_t> Readiness::lag_behind_all_ms() const { return lag_behind_ms(node_.state().present); }

Duration Readiness::return_wait() const {
  const region::NodeState& state = node_.state();
  const bool is_older_cluster = state.topology.first_format < format_of(region::Feature::health);
  return state.host.return_wait.value_or(is_older_cluster ? kReturnWaitOfOlderCluster : kReturnWait);
}

bool Readiness::is_leaving() const {
  const region::NodeState& state = node_.state();
  return state.leaving || state.unneeded || state.host.stopping || state.revision.is_leaving(state.region);
}

HealthReason Readiness::why_unfit() const {
  const region::NodeState& state = node_.state();
  if (is_leaving()) return HealthReason::stopping;
  if (users_.refuses_clients()) return HealthReason::unprotected;
  if (state.own.joining || !state.region_serves() || state.own.standing != region::Standing::vote)
    return HealthReason::joining;
  // A rolling restart must not stop the next node while this one catches up. The wait has a limit, because
  // the node does serve its clients.
  const bool is_new =
      state.joined_at.ns == INT64_MIN || state.now.monotonic - state.joined_at < kUnreadyWhileCatchingUp;
  return is_new && node_.fitness().is_catching_up(state.self) ? HealthReason::replica_behind
                                                              : HealthReason::none;
}

bool Readiness::serves_partitions(std::optional<bool> serves_all) {
  const Instant now = node_.state().now.monotonic;
  if (!serves_all) {
    if (served_at_ && now - *served_at_ < kReadinessCheckEvery && !lacks_some_since_) return true;
    serves_all = std::ranges::all_of(node_.partitions(),
                                     [this](const auto& one) { return node_.waits_for(one.first).empty(); });
  }
  if (*serves_all)
    served_at_ = now;
  else if (!may_await_elections())
    served_at_.reset();
  return served_at_.has_value();
}

// Between distant sites, a handover and its election take several round trips. A partition with too few
// replicas for an election ends the readiness at once.
bool Readiness::may_await_elections() const {
  const region::NodeState& state = node_.state();
  const auto has_enough_replicas = [this](const auto& one) {
    return node_.fitness().may_take_over(one.second->members()) || node_.waits_for(one.first).empty();
  };
  return served_at_ && state.now.monotonic - *served_at_ < kReadinessGrace + state.peers.distance() * 4 &&
         std::ranges::all_of(node_.partitions(), has_enough_replicas);
}

region::HealthReport Readiness::report() const {
  const region::HealthSigns& health = node_.state().host.health;
  return {health.state, health.reason, lag_ms_, static_cast<uint64_t>(return_wait().as_millis())};
}

std::string Readiness::why_not_ready() const {
  const region::HealthSigns& health = node_.state().host.health;
  if (health.is_ready()) return {};
  if (users_.refuses_clients() && !is_leaving()) return users_.why_refusing();
  std::string why(describe(health.reason));
  if (health.reason == HealthReason::region_behind && lag_ms_ >= kCaughtUpLagMs)
    why += ", and is " + std::to_string(*lag_ms_ / 1'000) + " s behind";
  if (health.state == HealthState::down || health.reason == HealthReason::partitions_unserved)
    for (const auto& [id, partition] : node_.partitions())
      if (const std::string waits = node_.waits_for(id); !waits.empty())
        return why.append("; partition ").append(std::to_string(raw(id))).append(": ").append(waits);
  return why;
}

}  // namespace atolldb::node
