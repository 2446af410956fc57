#include "region/core/repair/obstacles.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/causality/floors.h"
#include "crdt/deltas/difference.h"
#include "region/core/replica/transaction_record.h"

namespace atolldb::region {
namespace {

// While a ring or the regions change, updates move to nodes that the coordinator does not ask.
bool has_other_topology(const NodeState& node, const AskFold& question) {
  const topology::Revision& now = node.revision;
  return (now.number != question.revision || now.moves() || now.changes_regions()) &&
         !canary("fold_during_change");
}

// A hint may be an update of the compacted incarnations, or may delete only some of their totals (rule 40).
bool has_hints(const HintStore& hints, const AskFold& question) {
  return hints.count(question.partition) > 0 && !canary("fold_over_hints");
}

// Returns whether this replica has the same updates of the compacted incarnations as the coordinator. Pending
// conditional writes and unmerged syncs are checked separately, because the version vector omits them.
bool has_same_updates(const Partition& partition, const AskFold& question) {
  const auto is_beneath = [&](const auto& write) { return question.floors.contains(write.first); };
  if (std::ranges::any_of(partition.conditional.pending(), is_beneath) || partition.staging.any())
    return false;
  const crdt::DotSet held = crdt::beneath(partition.data().clock(), question.floors);
  return crdt::hash_of_clock(held) == question.issued || (held.empty() && !partition.is_member());
}

// A prepared update enters under the dot that it has reserved, which a fold would turn into a filler.
bool has_prepared_update(const NodeState& node, const Partition& partition, const AskFold& question) {
  const auto is_beneath = [&](const Key& key) {
    const std::optional<StoredRecord> stored = read_record(partition, key);
    return stored && question.floors.contains(stored->dot);
  };
  return std::ranges::any_of(find_records(node, partition), is_beneath) && !canary("fold_over_prepared");
}

// Returns whether this node would refuse every update of the compacted incarnations that is still in flight.
// It does if it knows that those processes have ended and, as a replica, has promised the asker's epoch.
bool refuses_stragglers(const NodeState& node, const Partition* partition, const AskFold& question) {
  const auto has_ended = [&](const crdt::DotSet::Entry& floor) { return is_over(node, floor.actor); };
  return std::ranges::all_of(question.floors.entries(), has_ended) &&
         (partition == nullptr || !partition->is_member() || partition->promised() == question.epoch);
}

}  // namespace

bool is_over(const NodeState& node, const Actor& actor) {
  if (actor.node == node.self) return actor.start < node.own.start;
  const Peer* peer = node.peers.find(actor.node);
  if (peer == nullptr) return node.revision.has_left(actor.node);
  return actor.start < peer->start || (actor.start == peer->start && canary("fold_of_running_start"));
}

FoldObstacle find_obstacle(const NodeState& node, const Partition* partition, const HintStore& hints,
                           const AskFold& question) {
  if (!node.compatibility.allows(Feature::floors)) return FoldObstacle::older;
  if (node.own.joining || node.own.standing != Standing::vote || !node.held.damaged.empty())
    return FoldObstacle::recovering;
  if (has_other_topology(node, question)) return FoldObstacle::topology;
  if (node.own.earlier_disk_may_return && !canary("fold_after_lost_disk")) return FoldObstacle::lost_disk;
  if (has_hints(hints, question)) return FoldObstacle::hints;
  if (partition != nullptr && !has_same_updates(*partition, question) && !canary("fold_over_differences"))
    return FoldObstacle::behind;
  if (partition != nullptr && has_prepared_update(node, *partition, question)) return FoldObstacle::behind;
  const bool is_home = node.region_of(question.epoch.node) == node.region;
  return !is_home || refuses_stragglers(node, partition, question) ? FoldObstacle::none
                                                                   : FoldObstacle::behind;
}

// Updates from a sync or a restart's recovery (bulk) have no sequence numbers, so they all count as earlier.
bool has_uncommitted_up_to(const Partition& partition, uint64_t last_entered) {
  const auto is_earlier = [&](const auto& update) { return update.second.number <= last_entered; };
  return !partition.commits.bulk().empty() ||
         std::ranges::any_of(partition.commits.uncommitted(), is_earlier);
}

const char* to_string(FoldObstacle obstacle) {
  switch (obstacle) {
    case FoldObstacle::none:
      return "none";
    case FoldObstacle::silent:
      return "silent";
    case FoldObstacle::older:
      return "older";
    case FoldObstacle::recovering:
      return "recovering";
    case FoldObstacle::topology:
      return "topology";
    case FoldObstacle::lost_disk:
      return "lost_disk";
    case FoldObstacle::hints:
      return "hints";
    case FoldObstacle::behind:
      return "behind";
  }
  return "unknown";
}

}  // namespace atolldb::region
