// A partition tracks the keys that moves have changed, and has KeptRows save what a repair removes from those
// keys (rule 117 of docs/internals/replication/moves.md, "Repairs").

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/base/own_keys.h"
#include "crdt/deltas/prerequisites.h"
#include "region/core/replica/partition.h"

namespace atolldb::region {

namespace {

// An entry with this hash records an unordered removal. The entry of the moved key itself would not do,
// because a later move of that key replaces it.
constexpr uint64_t kHashOfUnorderedRemoval = 1;

bool has_part_without_values(const crdt::SectionView& section) {
  return std::ranges::any_of(section.parts, [](const crdt::Part& part) {
    return part.name.tag != crdt::RowTag::journal && part.live.empty() && part.timers.empty();
  });
}

// An outline omits parts, which may add or remove anything.
bool moves_between_keys(const NodeState& node, const crdt::Delta& delta) {
  if (!node.compatibility.allows(Feature::transaction_stamps)) return false;
  size_t keys = 0;
  bool adds = delta.omitted > 0, removes = adds;
  for (const auto& section : delta.sections()) {
    if (is_own(section.key)) continue;
    ++keys;
    adds =
        adds || std::ranges::any_of(section.parts, [](const crdt::Part& part) { return !part.live.empty(); });
    removes = removes || has_part_without_values(section);
  }
  return keys > 1 && adds && removes;
}

}  // namespace

std::vector<MovedKey> Partition::moved_keys() const {
  std::vector<MovedKey> keys;
  foreign_moves_.list(keys);
  own_moves_.list(keys, backlog.confirmed());
  inner_moves_.list(keys, backlog.confirmed());
  return keys;
}

std::vector<MovedKey> Partition::moved_keys_for_sync() const {
  std::vector<MovedKey> keys = moved_keys();
  for (MovedKey& key : keys)
    if (node_.region_of(key.dot.actor.node) != node_.region) key.kind = MovedKey::Kind::passed_on;
  return keys;
}

void Partition::add_moved_key(const MovedKey& key) {
  dirty_ = true;
  const RegionId origin = node_.region_of(key.dot.actor.node);
  if (origin == node_.region)
    return (key.kind == MovedKey::Kind::within ? inner_moves_ : own_moves_).add(key, backlog.confirmed());
  foreign_moves_.add(key);
  held_.rows.kept().note_repair(origin, key.at_ms);
}

// A sync is atomic within its partition, so it can lose data only if it has a move that leaves the partition.
void Partition::take_moved_keys(const std::vector<MovedKey>& keys) {
  const auto is_new = [this](const MovedKey& key) { return !data_.clock().contains(key.dot); };
  const bool has_leaving_move = std::ranges::any_of(
      keys, [&](const MovedKey& key) { return key.kind == MovedKey::Kind::across && is_new(key); });
  for (const MovedKey& key : keys)
    if (is_new(key) && (key.kind != MovedKey::Kind::within || has_leaving_move ||
                        node_.region_of(key.dot.actor.node) == node_.region))
      add_moved_key(key);
}

// The survivors complete the transactions of a gone region without prerequisites, and a sync may have brought
// the decision.
void Partition::note_move(const crdt::Delta& delta, BytesView update, crdt::Hlc stamp) {
  using enum MovedKey::Kind;
  KeptRows& kept = held_.rows.kept();
  const bool has_prerequisites = crdt::has_prerequisites(update);
  if (!has_prerequisites && (delta.more.empty() || !node_.has_other_regions()) && kept.repairs().empty())
    return;
  const RegionId origin = node_.region_of(delta.dot().actor.node);
  const bool is_local = origin == node_.region;
  const bool is_settled =
      kept.repairs().contains(origin) && node_.revision.step_of(origin) == topology::RegionStep::gone;
  if (is_local
          ? !has_prerequisites && (!moves_between_keys(node_, delta) || canary("inner_moves_are_unlisted"))
          : !crdt::is_unordered(update) && !is_settled)
    return;
  for (const auto& section : delta.sections()) {
    if (is_own(section.key) ||
        (!has_prerequisites && delta.omitted == 0 && !has_part_without_values(section)))
      continue;
    const uint64_t hash = data_.place_of(section.key).hash;
    if (is_local) {
      add_moved_key({hash, delta.dot(), stamp.wall_ms(), has_prerequisites ? across : within});
      continue;
    }
    add_moved_key({hash, delta.dot(), 0, passed_on});
    add_moved_key({kHashOfUnorderedRemoval, delta.dot(), 0, passed_on});
    kept.watch(id, hash, origin);
  }
}

void Partition::watch_sync() {
  std::vector<MovedKey> keys;
  foreign_moves_.list(keys, data_.clock());
  if (keys.empty() || canary("sync_keeps_no_moved_data")) return;
  unordered_.join(staging.clock());
  for (const MovedKey& key : keys) {
    const RegionId origin = node_.region_of(key.dot.actor.node);
    const bool is_direct = key.kind != MovedKey::Kind::passed_on || canary("passed_on_sync_is_direct");
    unordered_.insert(key.dot.actor, 1, key.dot.counter);
    held_.rows.kept().watch(id, key.hash, origin);
    held_.rows.kept().note_sync(origin, id, is_direct ? SyncPath::direct : SyncPath::passed_on,
                                canary("lagging_region_supersedes_copies") ? staging.clock() : data_.clock());
  }
}

void Partition::restore_moves(const std::vector<MovedKey>& keys, crdt::DotSet&& unordered) {
  unordered_ = std::move(unordered);
  for (const MovedKey& key : keys) {
    add_moved_key(key);
    if (const RegionId origin = node_.region_of(key.dot.actor.node); origin != node_.region)
      held_.rows.kept().watch(id, key.hash, origin);
  }
}

// A large collection loses its rows long after the merge, so its key stays watched until the sweep has ended.
void Partition::end_watches() {
  KeptRows& kept = held_.rows.kept();
  if (!kept.is_watching() || staging.complete() || data_.is_half_merged()) return;
  const crdt::Sweeps::ByPrefix& sweeps = data_.sweeps().all();
  kept.unwatch_if(id, [&](uint64_t hash) {
    if (hash == MovedKey::kAnyHash) return sweeps.empty();
    const auto head = crdt::key_head({id, hash});
    const BytesView begin(head.data(), head.size());
    const auto sweep = sweeps.lower_bound(begin);
    return sweep == sweeps.end() || !sweep->first.starts_with(begin);
  });
}

// A full list has one entry for all further keys, which may stand for the record of an unordered removal.
bool Partition::may_have_overtaken_values() const {
  std::vector<MovedKey> keys;
  foreign_moves_.list(keys);
  return std::ranges::any_of(keys, [](const MovedKey& key) {
    return key.hash == kHashOfUnorderedRemoval || key.hash == MovedKey::kAnyHash;
  });
}

void Partition::forget_moves_of(RegionId origin) {
  const auto is_of_origin = [&](const Dot& dot) { return node_.region_of(dot.actor.node) == origin; };
  dirty_ = foreign_moves_.erase_if(is_of_origin) || dirty_;
  std::vector<MovedKey> others;
  foreign_moves_.list(others);
  if (others.empty()) unordered_.clear();
}

}  // namespace atolldb::region
