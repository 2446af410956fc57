#pragma once
// What a node remembers of sessions (docs/internals/replication.md, rule 18): the stamps that this region has
// answered them at, and the markers of other regions that it has heard of.

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "crdt/causality/hlc.h"

namespace atolldb::region {

class SessionStamps {
 public:
  // A session was answered at this stamp, by this node.
  void note_answer(Instant now, crdt::Hlc stamp) {
    if (!latest(now)) latest_ = {};
    latest_ = std::max(latest_, stamp);
    answered_ = now;
  }
  // The highest stamp of the answers without a pause of a second in between; none: the last one is longer
  // ago. The region's other nodes are told for that long, which is more than one heartbeat.
  std::optional<crdt::Hlc> latest(Instant now) const {
    return now - answered_ < Duration::seconds(1) ? std::optional(latest_) : std::nullopt;
  }

  // A region that has lost all its disks, and its clocks' time, has to stay above the markers that it gave.
  void note_marker(RegionId region, crdt::Hlc stamp) { markers_[region] = std::max(markers_[region], stamp); }
  crdt::Hlc marker(RegionId region) const {
    const auto at = markers_.find(region);
    return at == markers_.end() ? crdt::Hlc{} : at->second;
  }

  // The followers of this partition may lack watermarks that its coordinator on this node has reached.
  void note_untold(PartitionId partition) { untold_.insert(partition); }
  bool has_untold() const { return !untold_.empty(); }
  std::set<PartitionId> take_untold() { return std::exchange(untold_, {}); }

 private:
  Instant answered_{INT64_MIN / 2};
  crdt::Hlc latest_;
  std::map<RegionId, crdt::Hlc> markers_;
  std::set<PartitionId> untold_;
};

}  // namespace atolldb::region
