#include "region/core/quorum/term.h"

#include <algorithm>

#include "crdt/base/canary.h"

namespace atolldb::region {

void follow_stamp(const NodeState& node, Work& work, crdt::Hlc stamp) {
  if (stamp.wall_ms() <= node.session_time_ms_max()) work.hlc.observe(stamp, node.data_time_ms());
}

crdt::Hlc Term::next_stamp() const {
  const crdt::Hlc issued = work.hlc.issue(node.data_time_ms());
  const crdt::Hlc above_ids = canary("stamps_above_lost_ids")
                                  ? crdt::Hlc::from_wall(partition.request_ids.forgotten_ms() + 1)
                                  : crdt::Hlc{};
  return std::max({issued, crdt::Hlc{partition.stamp().value + 1}, above_ids});
}

void Term::raise_to_seen(const Request& request) const {
  if (request.seen.empty() || !partition.data().dated() || canary("session_raises_no_stamp")) return;
  const uint64_t wall_max = node.session_time_ms_max();
  for (const SeenIn& seen : request.seen)
    if (const crdt::Hlc stamp{seen.stamp}; stamp.wall_ms() <= wall_max) partition.raise_stamp(stamp);
}

}  // namespace atolldb::region
