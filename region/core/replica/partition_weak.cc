// Tracks *weak* writes, which this node has acknowledged to clients before their commit (rules 35 and 36).

#include <algorithm>
#include <utility>

#include "crdt/causality/restrict.h"
#include "region/core/replica/partition.h"

namespace atolldb::region {

// Weak writes are marked in memory only. The log records just the last incarnation that has acknowledged one.
void Partition::note_weak(const Dot& dot) {
  commits.mark_weak(dot);
  if (work_.weak_start == node_.own.start || !node_.store.has_reserve()) return;
  work_.weak_start = node_.own.start;
  journal_.commit_from_reserve({.records = {to_bytes(WeakRecord{node_.own.start})}});
}

Partition::WeakWrites Partition::weak_writes() const {
  WeakWrites out;
  if (work_.weak_start == 0) return out;
  const auto is_of_earlier_process = [this](const Actor& actor) {
    return actor.node == node_.self && actor.start != node_.own.start && actor.start <= work_.weak_start;
  };
  for (const auto& [dot, update] : commits.uncommitted()) {
    if (dot.actor.node != node_.self || (!update.weak && !is_of_earlier_process(dot.actor))) continue;
    out.dots.insert(dot);
    out.oldest_ms = std::min(out.oldest_ms, update.stamp.wall_ms());
  }
  out.dots.join(crdt::restrict_to(commits.bulk(), is_of_earlier_process));
  return out;
}

}  // namespace atolldb::region
