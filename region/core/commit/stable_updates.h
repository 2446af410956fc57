#pragma once
// Finds the updates of a partition to which no concurrent write of another region can arrive any more (rule
// 84 of docs/internals/replication.md). A round first waits until every region's watermark names the
// updates, and then until the writes up to that moment have arrived from every region.

#include <algorithm>
#include <map>

#include "region/core/quorum/term.h"

namespace atolldb::region {

class StableUpdates {
 public:
  // Takes the steps that are possible now, and returns the stable updates.
  const crdt::DotSet& advance(Term& term) {
    const crdt::DotSet& committed = term.partition.commits.committed();
    awaited_.intersect(committed);  // Updates that were lost with disks must not be awaited for ever.
    if (awaited_.empty()) {
      awaited_ = committed;
      held_at_.clear();
    }
    bool is_stable = true;
    for (const topology::Region& region : term.node.topology.regions)
      if (region.id != term.node.region &&
          term.node.revision.step_of(region.id) != topology::RegionStep::gone)
        is_stable = await(term, region.id) && is_stable;
    if (is_stable) stable_ = std::exchange(awaited_, {});
    return stable_;
  }

 private:
  bool await(Term& term, RegionId region) {
    const RemoteProgress& remote = term.partition.remote;
    if (!remote.is_held_by(region, awaited_)) return false;
    const crdt::Hlc now =
        std::max(crdt::Hlc::from_wall(term.node.data_time_ms()), term.work.sessions.marker(region));
    const crdt::Hlc held_at = held_at_.try_emplace(region, now).first->second;
    if (remote.covered_of(region) >= held_at) return true;
    crdt::Hlc& wanted = term.work.effects.for_streams().wanted[{term.partition.id, region}];
    wanted = std::max(wanted, held_at);
    return false;
  }

  crdt::DotSet stable_, awaited_;
  std::map<RegionId, crdt::Hlc> held_at_;
};

}  // namespace atolldb::region
