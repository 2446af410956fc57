#include "region/core/removals.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/extent_layers.h"
#include "region/core/replica/partial_expiry.h"
#include "region/core/state/cut_off.h"
#include "region/core/state/key_observer.h"

namespace atolldb::region {

namespace {
// A step removes less while clients are waiting, to keep their latency low (tests/bench/expire_million.py).
constexpr size_t kKeysAStep = 5, kKeysBesideClients = 1;
// A late step makes up for one key in each such period. More would add to the overload that has delayed it.
constexpr Duration kLateKeyEvery = Duration::millis(10);
constexpr size_t kKeysOfPortion = 32;  // The store's room is checked between portions.
constexpr size_t kBaselinesAStep = 20, kBaselinesBesideClients = 4;
// Each delete of a collection or counter leaves a baseline, so a step grows with the backlog to keep up.
constexpr size_t kStepsForBaselineBacklog = 1'000;
constexpr size_t kContextsAStep = 20, kContextsBesideClients = 4;
constexpr size_t kHurriedAStep = 50;
constexpr Duration kRest = Duration::seconds(1);
// Other replicas check an expired key this much later. By then the coordinator has usually removed the key.
constexpr uint64_t kFollowsAfterMs = 60'000;
// Each region checks a key this much later than the previous region. If the key is still there, the region
// waits for as long as the previous region may need for its rounds of watermarks.
constexpr uint64_t kTurnMs = 2'000;
constexpr int64_t kRestsOfTurn = 4;

bool waits_for_no_region() { return canary("removal_waits_for_nobody"); }

// Returns how many periods have passed since `last`, up to a bound, and sets `last` to `now`.
size_t take_periods(Instant& last, Instant now, Duration period) {
  constexpr int64_t kPeriodsMax = 64;
  return static_cast<size_t>(std::min((now - std::exchange(last, now)).ns / period.ns, kPeriodsMax));
}

// The time is rounded, so that several entries of one key in the expiry index collapse into one.
uint64_t postponed_from(uint64_t now_ms) { return (now_ms / kPostponedExpiryMs + 2) * kPostponedExpiryMs; }

// Checks a key that another node should remove. Returns when to check the key again, or kNever. Returns
// nothing if the key still needs a removal.
std::optional<uint64_t> look_at_expired(Partition& partition, KeyView key, uint64_t now_ms) {
  partition.tell_time();
  const crdt::Expired found = crdt::remove_expired(partition.data(), key, {{}, 1});
  if (found.delta) return std::nullopt;
  // The first region sees to marked layers, so they must not hold up the entries behind them.
  return std::min(found.next_ms, found.has_marked_layers ? postponed_from(now_ms) : crdt::kNever);
}

// Returns when a follower checks a key again, or kNever.
uint64_t follow_expired(Partition& partition, KeyView key, uint64_t now_ms) {
  partition.tell_time();
  const crdt::Expired found = crdt::remove_expired(partition.data(), key, {{}, 1});
  const uint64_t postponed_ms = postponed_from(now_ms);
  if (found.delta) return postponed_ms;
  return found.has_marked_layers ? std::min(postponed_ms, found.next_ms) : found.next_ms;
}

// Removes what has expired by `up_to_ms`, and returns when to check the key again. An index entry at time 1
// has waited for no other region. Its key is therefore checked again when all regions have the present
// updates.
uint64_t remove_expired(Coordinator& coordinator, KeyView key, uint64_t up_to_ms, uint64_t now_ms) {
  const uint64_t next_ms = coordinator.remove_expired(key, up_to_ms);
  return up_to_ms == 1 && next_ms != 1 && next_ms != crdt::kNever ? now_ms : next_ms;
}
}  // namespace

bool Removals::step(const std::function<void(Partition&)>& wake) {
  size_t unearned = (work_.load.waiting > 0 ? kKeysBesideClients : kKeysAStep) +
                    take_periods(stepped_, node_.now.monotonic, kLateKeyEvery);
  const size_t earned = pace_.allowance(held_.deadlines.demand());
  const size_t work_max = unearned + (canary("removal_has_fixed_rate") ? 0 : earned);
  size_t work = 0;
  auto at = partitions_.upper_bound(last_);
  for (size_t left = held_.deadlines.empty() ? 0 : partitions_.size(); left > 0 && work < work_max;
       --left, ++at) {
    if (at == partitions_.end()) at = partitions_.begin();
    const bool had_unearned = unearned > 0;
    const size_t done = visit(*at->second, work_max - work, unearned);
    if (done == 0) continue;
    if (had_unearned) last_ = at->first;
    work += done;
    wake(*at->second);
  }
  if (work < work_max && node_.store.has_reserve())
    pace_.rest(held_.deadlines.demand());
  else
    pace_.spend(work);
  return work > 0;
}

// A partition spends only what its own writes have earned, and the step's `unearned` work. Otherwise each
// coordinator would remove as many keys as its whole region writes. Returns the work done.
size_t Removals::visit(Partition& partition, size_t work_max, size_t& unearned) {
  const uint64_t now_ms = node_.data_time_ms(), first_ms = held_.deadlines.first_of(partition.id);
  if (first_ms == crdt::kNever) return 0;
  const uint64_t demand = held_.deadlines.demand_of(partition.id);
  Progress& progress = progress_[partition.id];
  if (node_.now.monotonic < progress.rests_until) return 0;
  const bool hurries = first_ms <= now_ms + crdt::kStagedLayerMs && has_full_replica(node_, partition.id);
  if (first_ms > now_ms && !hurries) {
    progress.pace.rest(demand);
    return 0;
  }
  const size_t earned = progress.pace.allowance(demand);
  work_max = std::min(work_max, earned + unearned);
  size_t work = 0;
  while (work < work_max && node_.store.has_reserve() && held_.half_merged.empty() && held_.damaged.empty()) {
    size_t done = step(partition, now_ms, std::min(work_max - work, kKeysOfPortion));
    if (done == 0 && hurries && hurry_marked_layers(partition, now_ms)) done = kHurriedAStep;
    work += done;
    if (done > 0) continue;
    progress.rests_until = node_.now.monotonic + rest();
    progress.pace.rest(demand);
    break;
  }
  progress.pace.spend(work);
  unearned -= std::min(unearned, work - std::min(work, earned));
  return work;
}

// A round of watermarks costs as much as a write in every region, so an overloaded node makes fewer rounds.
Duration Removals::rest() const {
  constexpr int64_t kStallsOfRest = 20;
  const Duration wanted =
      Duration::millis(node_.has_other_regions() ? kStallsOfRest * work_.load.stall_ms : 0);
  return std::clamp(wanted, kRest, kRest * 4);
}

// On a full disk, marked layers must not wait for other regions (rule 84). This function passes through the
// waiting entries, and makes the keys with such layers due at once. Returns false at the end of a pass.
bool Removals::hurry_marked_layers(Partition& partition, uint64_t now_ms) {
  if (partition.coordinator() == nullptr) return false;
  Bytes& after = hurried_[partition.id];
  const auto entries = held_.deadlines.behind(partition.id, after, kHurriedAStep);
  for (const DeadlineIndex::Due& one : entries)
    if (const std::optional<Key> key = crdt::find_key(partition.rows(), one.prefix);
        key && !crdt::marks_of({partition.data(), *key}).empty())
      held_.deadlines.note(one.prefix, crdt::kMarkDueAtOnce);
  const bool goes_on =
      entries.size() == kHurriedAStep && entries.back().at_ms <= now_ms + crdt::kStagedLayerMs;
  after = goes_on ? entries.back().name : Bytes();
  storage::Batch batch;
  held_.deadlines.drain(batch);
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
  return goes_on;
}

// Returns the time up to which all other regions' updates have arrived. Asks lagging regions for watermarks.
uint64_t Removals::ask_for_watermarks(const Partition& partition, uint64_t now_ms, bool may_ask) {
  if (waits_for_no_region()) return now_ms;
  uint64_t out = now_ms;
  for (const topology::Region& region : node_.topology.regions) {
    const bool is_gone = node_.revision.step_of(region.id) == topology::RegionStep::gone;
    if (region.id == node_.region || (is_gone && !canary("removal_waits_for_gone"))) continue;
    const uint64_t covered_ms = partition.remote.covered_of(region.id).wall_ms();
    if (covered_ms >= now_ms) continue;
    if (canary("removal_stops_waiting") && covered_ms != 0 && now_ms - covered_ms > 86'400'000) continue;
    out = std::min(out, covered_ms);
    if (!may_ask) continue;
    crdt::Hlc& wanted = work_.effects.for_streams().wanted[{partition.id, region.id}];
    wanted = std::max(wanted, crdt::Hlc::from_wall(now_ms));
  }
  return out;
}

// A region with a full disk counts as having the updates, because it may need removals to make room for them.
bool Removals::is_everywhere(const Partition& partition, const crdt::DotSet& dots) const {
  const auto is_full = [this](NodeNumber node) {
    const Peer* peer = node_.peers.find(node);
    return peer != nullptr && peer->up && peer->disk_full;
  };
  return std::ranges::all_of(node_.topology.regions, [&](const topology::Region& region) {
    return region.id == node_.region || node_.revision.step_of(region.id) == topology::RegionStep::gone ||
           partition.remote.is_held_by(region.id, dots) || std::ranges::any_of(region.nodes, is_full);
  });
}

// Returns the time up to which a removal overtakes no update of another region at a third region (rule 48).
// Requires: the other regions' updates up to `covered_ms` are committed here.
uint64_t Removals::advance_spread(const Partition& partition, uint64_t covered_ms) {
  if (node_.topology.regions.size() < 3 || canary("removal_overtakes")) return covered_ms;
  Spread& spread = spreads_[partition.id];
  if (spread.until_ms >= covered_ms) return covered_ms;
  crdt::DotSet arrivals = crdt::restrict_to(partition.commits.committed(), [this](const Actor& actor) {
    return node_.region_of(actor.node) != node_.region;
  });
  spread.awaited.intersect(arrivals);  // Updates that were lost with disks must not be awaited for ever.
  if (is_everywhere(partition, arrivals))
    spread = {covered_ms, covered_ms, {}};
  else if (is_everywhere(partition, spread.awaited))
    spread = {spread.awaited_ms, covered_ms, std::move(arrivals)};
  return std::min(spread.until_ms, covered_ms);
}

// Returns this region's watermark. W logs have that timestamp, so no later coordinator can extend a TTL that
// ended before it. Without this limit, a deposed coordinator could delete a key whose TTL was extended.
uint64_t Removals::marked(Coordinator& coordinator, PartitionId partition, uint64_t now_ms) const {
  if (canary("removal_by_deposed")) return now_ms;
  if (coordinator.watermark().wall_ms() < held_.deadlines.first_of(partition))
    coordinator.want_watermark(crdt::Hlc::from_wall(now_ms), false);
  return coordinator.watermark().wall_ms();
}

// Returns the time up to which no coordinator anywhere can extend a TTL any more.
uint64_t Removals::safe_until(Partition& partition, Progress& progress, uint64_t now_ms) {
  const bool may_ask = node_.now.monotonic >= progress.next_question;
  if (may_ask) progress.next_question = node_.now.monotonic + rest();
  return std::min(advance_spread(partition, ask_for_watermarks(partition, now_ms, may_ask)),
                  marked(*partition.coordinator(), partition.id, now_ms));
}

// Returns false if this region takes over, because no earlier region has removed the entry's key in time.
// Watermarks measure that time, so a removal that is delayed on its link is not repeated.
bool Removals::await_earlier_region(Partition& partition, const DeadlineIndex::Due& entry, uint64_t now_ms) {
  Progress& progress = progress_[partition.id];
  if (std::exchange(progress.awaited, entry.name) != entry.name) {
    const int64_t turn = raw(topology::position_in_file(node_.topology, node_.region));
    progress.awaited_until_ms = now_ms + static_cast<uint64_t>((rest() * (turn * kRestsOfTurn)).as_millis());
  }
  if (now_ms < progress.awaited_until_ms) return true;
  if (safe_until(partition, progress, now_ms) < entry.at_ms ||
      ask_for_watermarks(partition, now_ms, false) < progress.awaited_until_ms)
    return true;
  progress.taken_over_ms = progress.awaited_until_ms;
  return false;
}

// Returns the work done, which is 0 if nothing can be removed from the partition now.
size_t Removals::step(Partition& partition, uint64_t now_ms, size_t work_max) {
  Coordinator* coordinator = partition.coordinator();
  // A region that is still being added, or is closed for removal, must issue no updates.
  if (coordinator != nullptr && (!coordinator->active() || coordinator->deposed() || !node_.region_serves() ||
                                 !coordinator->term().has_few_uncommitted(2)))
    return 0;
  // A full follower keeps its entries in place for ExpirySurveys.
  if (coordinator == nullptr && reports_full_disk(node_)) return 0;
  const uint64_t turn = raw(topology::position_in_file(node_.topology, node_.region));
  const uint64_t first_ms = held_.deadlines.first_of(partition.id);
  uint64_t up_to = now_ms - std::min(now_ms, coordinator == nullptr ? kFollowsAfterMs : turn * kTurnMs);
  if (first_ms > up_to) return 0;
  Progress& progress = progress_[partition.id];
  const bool is_first = turn == 0 || has_full_replica(node_, partition.id) || waits_for_no_region() ||
                        canary("every_region_removes");
  const bool removes =
      coordinator != nullptr && (is_first || first_ms <= std::max<uint64_t>(progress.taken_over_ms, 1));
  if (removes)
    up_to =
        std::min({up_to, safe_until(partition, progress, now_ms), is_first ? up_to : progress.taken_over_ms});
  if (work_.key_observer != nullptr) up_to = std::min(up_to, work_.key_observer->expiries_seen_ms(partition));
  // A key that has expired and been rewritten too often is indexed at time 1, so that it is trimmed at once.
  up_to = std::max<uint64_t>(up_to, 1);
  const auto next_look = [&](const DeadlineIndex::Due& one) -> std::optional<uint64_t> {
    if (!removes && !partition.rows().has_any(one.prefix)) return crdt::kNever;
    const std::optional<Key> key = crdt::find_key(partition.rows(), one.prefix);
    if (!key)
      return crdt::has_lost_name(partition.rows(), one.prefix) ? now_ms + kFollowsAfterMs : crdt::kNever;
    if (coordinator == nullptr) return follow_expired(partition, *key, now_ms);
    if (!removes) return look_at_expired(partition, *key, now_ms);
    return remove_expired(*coordinator, *key, one.at_ms <= 1 ? 1 : up_to, now_ms);
  };
  size_t work = 0;
  storage::Batch batch;
  std::vector<std::pair<Bytes, uint64_t>> again;
  for (DeadlineIndex::Due& one : held_.deadlines.due(partition.id, up_to, work_max)) {
    const uint64_t erased = held_.rows.rows_erased();
    const bool may_go_on = work < work_max && held_.half_merged.empty() && node_.store.has_reserve();
    const std::optional<uint64_t> next = may_go_on ? next_look(one) : std::nullopt;
    if (held_.damaged.contains(partition.id)) {
      // The step's index changes were not stored, so the expiry index is read from the store again.
      held_.deadlines.reload(partition.id);
      return 0;
    }
    if (!next) {
      held_.deadlines.put_back(one);
      if (may_go_on && !await_earlier_region(partition, one, now_ms)) ++work;
      break;
    }
    work += 1 + (held_.rows.rows_erased() - erased) / StoreRows::kRowsOfRemoval;
    batch.meta.push_back({std::move(one.name), std::nullopt});
    if (*next != crdt::kNever)
      again.emplace_back(std::move(one.prefix), *next);
    else
      held_.deadlines.note_finished_entry();
  }
  // A new entry may have the name of an erased entry, so it has to be written after the erasures.
  for (const auto& [prefix, at_ms] : again) held_.deadlines.note(prefix, at_ms);
  held_.deadlines.drain(batch);
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
  return work;
}

bool Removals::drop_baselines() {
  if (node_.now.monotonic >= next_range_horizons_) ask_for_horizons_of_ranges();
  if (held_.old_baselines.size() == 0) return false;
  if (node_.now.monotonic >= next_horizons_) ask_for_horizons();
  const size_t rows_max = std::max(work_.load.waiting > 0 ? kBaselinesBesideClients : kBaselinesAStep,
                                   held_.old_baselines.size() / kStepsForBaselineBacklog) *
                          std::max<size_t>(take_periods(dropped_, node_.now.monotonic, kEvery), 1);
  size_t left = rows_max;
  for (const PartitionId id : held_.old_baselines.partitions()) {
    while (left > 0 && node_.store.has_reserve()) {
      const auto rows = held_.old_baselines.take(id, std::min(left, kKeysOfPortion));
      if (rows.empty()) break;
      if (!partitions_.at(id)->drop_baselines(rows)) return false;
      left -= rows.size();
    }
    if (left == 0) break;
  }
  return left < rows_max;
}

void Removals::ask_for_horizons() {
  next_horizons_ = node_.now.monotonic + kAskForHorizonEvery;
  for (const PartitionId id : held_.old_baselines.partitions()) {
    Partition& partition = *partitions_.at(id);
    held_.old_baselines.gather(id, partition.data().clock());
    ask_for_horizon(partition);
  }
}

// The fence of a range has no row that OldBaselines could note (rule 107).
void Removals::ask_for_horizons_of_ranges() {
  next_range_horizons_ = node_.now.monotonic + kAskForHorizonEvery;
  for (const auto& [id, partition] : partitions_)
    if (!partition->data().fences().ranges().empty()) ask_for_horizon(*partition);
}

void Removals::ask_for_horizon(Partition& partition) {
  if (Coordinator* coordinator = partition.coordinator()) {
    if (coordinator->active() && !coordinator->deposed()) coordinator->horizons().advance();
  } else if (partition.follows_another()) {
    work_.out.send(partition.promised().node, AskHorizon{partition.id, {}});
  }
}

bool Removals::strip_retired() {
  if (node_.now.monotonic >= next_retired_) look_for_retired();
  if (stripping_.empty()) return false;
  Partition& partition = *partitions_.at(*stripping_.begin());
  if (!partition.strip_retired(work_.load.waiting > 0 ? kContextsBesideClients : kContextsAStep))
    return false;
  if (!partition.data().waits_for_retired()) stripping_.erase(partition.id);
  return true;
}

// Finds partitions that still wait for updates of regions that were declared dead (rule 30). Only retained
// causal contexts and TTLs wait for updates, so a partition that has neither is skipped.
void Removals::look_for_retired() {
  next_retired_ = node_.now.monotonic + kAskForHorizonEvery;
  const std::vector<NodeNumber> given_up = node_.revision.given_up_nodes(node_.revision.number);
  for (const auto& [id, partition] : partitions_) {
    const crdt::Replica& data = partition->data();
    const bool is_told =
        std::ranges::all_of(given_up, [&](NodeNumber node) { return data.is_retired(node); });
    const bool waits = !is_told && (data.dated() || !data.is_quiet());
    if (waits && partition->is_member()) ask_for_horizon(*partition);
    if (data.waits_for_retired()) stripping_.insert(id);
  }
}

}  // namespace atolldb::region
