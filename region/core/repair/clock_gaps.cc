#include "region/core/repair/clock_gaps.h"

#include <string>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "region/core/coordinator/coordinator.h"

namespace atolldb::region {

bool leads(const Partition& partition) {
  const Coordinator* coordinator = partition.coordinator();
  return coordinator != nullptr && coordinator->active() && !coordinator->deposed();
}

// Tells the peer which updates it must already have (rule 25). Streams run from a coordinator to its
// replicas, and from the region that issued an update to the other regions. Streamed updates are named once
// all receivers have acknowledged them. No stream runs the opposite way, or from a removed region, so updates
// in those directions are named as soon as they are committed.
void ClockGaps::tell_delivered(NodeNumber peer, bool peer_leads, const Partition& partition) {
  const RegionId there = node_.region_of(peer);
  const crdt::DotSet& streamed =
      canary("lag_is_a_difference") ? partition.commits.committed() : partition.backlog.confirmed();
  crdt::DotSet dots;
  if (there == node_.region) {
    if (peer_leads)
      dots = partition.commits.committed();
    else if (leads(partition))
      dots = streamed;
  } else if (peer_leads && leads(partition)) {
    dots = crdt::restrict_to(streamed,
                             [&](const Actor& actor) { return node_.region_of(actor.node) == node_.region; });
    dots.join(crdt::restrict_to(partition.commits.committed(), [&](const Actor& actor) {
      const RegionId issuer = node_.region_of(actor.node);
      return issuer == there || !node_.is_present(issuer);
    }));
  }
  // After a reset of the partition, confirmed() still names updates that this replica has dropped.
  dots.intersect(partition.data().clock());
  if (!dots.empty()) work_.out.send(peer, Delivered{partition.id, std::move(dots)});
}

void ClockGaps::on_delivered(NodeNumber from, const Delivered& m, const Partition& partition) {
  crdt::DotSet lacks = crdt::minus(m.dots, partition.data().clock());
  if (lacks.empty()) return forget(partition.id, from);
  gaps_[{partition.id, from}].dots = std::move(lacks);
}

void ClockGaps::forget(PartitionId partition, NodeNumber peer) {
  gaps_.erase({partition, peer});
  held_.lacking.erase({partition, peer});
}

// A coordinator may fetch from any peer, and other replicas only from their coordinator. A coordinator that
// is cut off from its replicas fetches nothing, because a successor may have received the updates.
bool ClockGaps::may_fetch(const Partition& partition, NodeNumber from) const {
  if (leads(partition) && partition.coordinator()->term().quorum.may_be_passed_over()) return false;
  return node_.own.standing == Standing::vote && partition.is_member() && node_.peers.up(from) &&
         (leads(partition) || partition.highest().node == from);
}

void ClockGaps::tick_second(Exchanges& exchanges) {
  for (auto at = gaps_.begin(); at != gaps_.end();) {
    const auto [id, from] = at->first;
    Gap& gap = (at++)->second;
    const Partition& partition = *partitions_.at(id);
    if (partition.data().clock().covers(gap.dots)) {
      if (held_.lacking.contains({id, from}))
        node_.note(LogLevel::info, "missing updates were fetched partition=" + std::to_string(raw(id)));
      forget(id, from);
    } else if (!may_fetch(partition, from)) {
      forget(id, from);  // A later comparison finds the gap again.
    } else if (!exchanges.wanted(id) && !partition.staging.complete() &&
               ++gap.idle_seconds % kIdleSeconds == 0) {
      fetch(id, from, gap, exchanges);
    }
  }
}

void ClockGaps::fetch(PartitionId partition, NodeNumber from, const Gap& gap, Exchanges& exchanges) {
  if (held_.lacking.insert({partition, from}).second) {
    ++work_.counted.differences;
    node_.note(LogLevel::warn,
               "updates are missing that no node is sending partition=" + std::to_string(raw(partition)) +
                   " peer=" + node_.name_of(from) + " updates=" + std::to_string(gap.dots.size()));
  }
  if (!canary("missing_updates_stay")) exchanges.want(partition, from, false, gap.dots);
}

}  // namespace atolldb::region
