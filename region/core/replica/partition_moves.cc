// A partition tracks the keys that moves have changed, and has KeptRows save what a repair removes from those
// keys (rule 117 of docs/internals/replication/moves.md, "Repairs").

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/base/own_keys.h"
#include "crdt/deltas/prerequisites.h"
#include "region/core/replica/partition.h"

namespace atolldb::region {

std::vector<MovedKey> Partition::moved_keys() const {
  std::vector<MovedKey> keys;
  own_moves_.list(keys, backlog.confirmed());
  foreign_moves_.list(keys);
  return keys;
}

void Partition::add_moved_key(const MovedKey& key) {
  dirty_ = true;
  const RegionId origin = node_.region_of(key.dot.actor.node);
  if (origin == node_.region) return own_moves_.add(key, backlog.confirmed());
  foreign_moves_.add(key);
  held_.rows.kept().note_repair(origin);
}

void Partition::take_moved_keys(const std::vector<MovedKey>& keys) {
  for (const MovedKey& key : keys)
    if (!data_.clock().contains(key.dot)) add_moved_key(key);
}

// The survivors complete the transactions of a gone region without prerequisites, and a sync may have brought
// the decision.
void Partition::note_move(const crdt::Delta& delta, BytesView update) {
  KeptRows& kept = held_.rows.kept();
  if (!crdt::has_prerequisites(update) && kept.repairs().empty()) return;
  const RegionId origin = node_.region_of(delta.dot().actor.node);
  const bool is_settled =
      kept.repairs().contains(origin) && node_.revision.step_of(origin) == topology::RegionStep::gone;
  const bool is_unordered = origin != node_.region && (crdt::is_unordered(update) || is_settled);
  if (!is_unordered && (origin != node_.region || !crdt::has_prerequisites(update))) return;
  for (const auto& section : delta.sections()) {
    if (is_own(section.key)) continue;
    const uint64_t hash = data_.place_of(section.key).hash;
    add_moved_key({hash, delta.dot()});
    if (is_unordered) kept.watch(id, hash);
  }
}

void Partition::watch_sync() {
  std::vector<MovedKey> keys;
  foreign_moves_.list(keys, data_.clock());
  if (keys.empty() || canary("sync_keeps_no_moved_data")) return;
  unordered_.join(staging.clock());
  for (const MovedKey& key : keys) {
    unordered_.insert(key.dot.actor, 1, key.dot.counter);
    held_.rows.kept().watch(id, key.hash);
  }
}

void Partition::restore_moves(const std::vector<MovedKey>& keys, crdt::DotSet&& unordered) {
  unordered_ = std::move(unordered);
  for (const MovedKey& key : keys) {
    add_moved_key(key);
    if (node_.region_of(key.dot.actor.node) != node_.region) held_.rows.kept().watch(id, key.hash);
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

void Partition::forget_moves_of(RegionId origin) {
  const auto is_of_origin = [&](const Dot& dot) { return node_.region_of(dot.actor.node) == origin; };
  dirty_ = foreign_moves_.erase_if(is_of_origin) || dirty_;
  std::vector<MovedKey> others;
  foreign_moves_.list(others);
  if (others.empty()) unordered_.clear();
}

}  // namespace atolldb::region
