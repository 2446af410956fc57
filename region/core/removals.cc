#include "region/core/removals.h"

#include <algorithm>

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
constexpr size_t kBaselinesAStep = 20, kBaselinesBesideClients = 4;
// Each delete of a collection or counter leaves a baseline, so a step grows with the backlog to keep up.
constexpr size_t kStepsForBaselineBacklog = 1'000;
constexpr size_t kContextsAStep = 20, kContextsBesideClients = 4;
constexpr size_t kHurriedAStep = 50;
constexpr Duration kRest = Duration::seconds(1);
// Other replicas check an expired key this much later. By then the coordinator has usually removed the key.
constexpr uint64_t kFollowsAfterMs = 60'000;
// Each region waits this much longer than the previous one, so that usually only one region removes a key.
constexpr uint64_t kTurnMs = 2'000;

// Checks a key at a non-coordinator, which removes nothing. Returns when to check the key again, or kNever.
uint64_t look_at_expired(Partition& partition, KeyView key, uint64_t now_ms) {
  partition.tell_time();
  const crdt::Expired found = crdt::remove_expired(partition.data(), key, {{}, 1});
  // The time is rounded, so that several entries of one key in the expiry index collapse into one.
  const uint64_t postponed_ms = (now_ms / kPostponedExpiryMs + 2) * kPostponedExpiryMs;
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

bool Removals::step() {
  if (held_.deadlines.empty()) return false;
  const uint64_t now_ms = node_.data_time_ms();
  auto at = partitions_.upper_bound(last_);
  for (size_t i = 0; i < partitions_.size(); ++i, ++at) {
    if (at == partitions_.end()) at = partitions_.begin();
    last_ = at->first;
    const uint64_t first_ms = held_.deadlines.first_of(last_);
    const bool hurries = first_ms <= now_ms + crdt::kStagedLayerMs && has_full_replica(node_, last_);
    if (first_ms > now_ms && !hurries) continue;
    const auto rest = rests_.find(last_);
    if (rest != rests_.end() && node_.now.monotonic < rest->second) continue;
    if (step(*at->second, now_ms) || (hurries && hurry_marked_layers(*at->second, now_ms))) return true;
    rests_[last_] = node_.now.monotonic + kRest;
  }
  return false;
}

// On a full disk, retired layers must not wait for other regions (rule 84). This function passes through the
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
uint64_t Removals::ask_for_watermarks(const Partition& partition, uint64_t now_ms) {
  if (canary("removal_waits_for_nobody")) return now_ms;
  uint64_t out = now_ms;
  for (const topology::Region& region : node_.topology.regions) {
    const bool is_gone = node_.revision.step_of(region.id) == topology::RegionStep::gone;
    if (region.id == node_.region || (is_gone && !canary("removal_waits_for_gone"))) continue;
    const uint64_t covered_ms = partition.remote.covered_of(region.id).wall_ms();
    if (covered_ms >= now_ms) continue;
    if (canary("removal_stops_waiting") && covered_ms != 0 && now_ms - covered_ms > 86'400'000) continue;
    out = std::min(out, covered_ms);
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

// Returns false if nothing can be removed from the partition now.
bool Removals::step(Partition& partition, uint64_t now_ms) {
  Coordinator* coordinator = partition.coordinator();
  if (coordinator != nullptr && (!coordinator->active() || coordinator->deposed())) return false;
  // A region that is still being added, or is closed for removal, must issue no updates.
  if (coordinator != nullptr && !node_.region_serves()) return false;
  const RegionId turn = topology::position_in_file(node_.topology, node_.region);
  const uint64_t later = coordinator == nullptr ? kFollowsAfterMs : raw(turn) * kTurnMs;
  uint64_t up_to = now_ms - std::min(now_ms, later);
  if (held_.deadlines.first_of(partition.id) > up_to) return false;
  if (coordinator != nullptr)
    up_to = std::min({up_to, advance_spread(partition, ask_for_watermarks(partition, now_ms)),
                      marked(*coordinator, partition.id, now_ms)});
  if (work_.key_observer != nullptr) up_to = std::min(up_to, work_.key_observer->expiries_seen_ms(partition));
  // A key that has expired and been rewritten too often is indexed at time 1, so that it is trimmed at once.
  up_to = std::max<uint64_t>(up_to, 1);
  const auto due =
      held_.deadlines.due(partition.id, up_to, work_.load.waiting > 0 ? kKeysBesideClients : kKeysAStep);
  storage::Batch batch;
  for (const DeadlineIndex::Due& one : due) {
    uint64_t next = crdt::kNever;
    if (const std::optional<Key> key = crdt::find_key(partition.rows(), one.prefix))
      next = coordinator != nullptr ? remove_expired(*coordinator, *key, one.at_ms <= 1 ? 1 : up_to, now_ms)
                                    : look_at_expired(partition, *key, now_ms);
    else if (crdt::has_lost_name(partition.rows(), one.prefix))
      next = now_ms + kFollowsAfterMs;
    if (held_.damaged.contains(partition.id)) {
      // The step's index changes were not stored, so the expiry index is read from the store again.
      held_.deadlines.reload(partition.id);
      return false;
    }
    batch.meta.push_back({one.name, std::nullopt});
    if (next != crdt::kNever) held_.deadlines.note(one.prefix, next);
  }
  held_.deadlines.drain(batch);
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
  return !due.empty();
}

bool Removals::drop_baselines() {
  if (held_.old_baselines.size() == 0) return false;
  if (node_.now.monotonic >= next_horizons_) ask_for_horizons();
  const size_t rows_max = std::max(work_.load.waiting > 0 ? kBaselinesBesideClients : kBaselinesAStep,
                                   held_.old_baselines.size() / kStepsForBaselineBacklog);
  size_t left = rows_max;
  for (const PartitionId id : held_.old_baselines.partitions()) {
    const auto rows = held_.old_baselines.take(id, left);
    if (!rows.empty() && !partitions_.at(id)->drop_baselines(rows)) return false;
    left -= rows.size();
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
    const bool awaits_tails = !data.is_quiet() && !data.awaited_tails(data.clock()).empty();  // rule 84
    const bool waits = awaits_tails || (!is_told && (data.dated() || !data.is_quiet()));
    if (waits && partition->is_member()) ask_for_horizon(*partition);
    if (data.waits_for_retired()) stripping_.insert(id);
  }
}

}  // namespace atolldb::region
