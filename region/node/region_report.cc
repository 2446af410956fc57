#include "region/node/region_report.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "region/core/replica/transaction_record.h"

namespace atolldb::node {

region::RegionReport region_report(const region::Node& node, const wan::Streams& streams,
                                   const region::UserReplica& users) {
  const region::NodeState& state = node.state();
  const bool is_closed = state.step == topology::RegionStep::closed;
  // The records of a given-up region are settled only after the levelling, which waits for busy partitions.
  const bool awaits_records =
      is_closed && (!std::ranges::contains(state.revision.regions, topology::RegionStep::levelling,
                                           &topology::RegionState::step) ||
                    canary("levelling_awaits_records"));
  region::RegionReport out;
  out.revision = state.revision.number;
  out.votes = !state.own.joining && state.own.standing == region::Standing::vote;
  out.has_given_notice = state.has_given_notice || !state.host.gives_notice;
  out.is_idle = state.work.load.waiting == 0 && node.hints().all().empty() && !users.has_unshipped_changes();
  out.shipped_ms = streams.shipments().until_ms(state.topology.placement.partitions);
  for (const auto& [id, partition] : node.partitions()) {
    if (!partition->is_member()) continue;
    ++out.held;
    if (out.votes || node.has_regained(*partition)) ++out.fetched;
    const bool leads = region::leads(*partition);
    if (!leads && !is_closed) {
      out.replicas.push_back({.partition = id, .promised = partition->promised()});
      continue;
    }
    const bool busy = partition->staging.complete() || streams.holds_departed(id) ||
                      partition->conditional.has_inherited() ||
                      (is_closed && !partition->conditional.pending().empty()) ||
                      (awaits_records && !region::find_records(node.state(), *partition).empty());
    out.replicas.push_back({id,
                            leads,
                            busy,
                            partition->promised(),
                            partition->data().clock(),
                            partition->commits.committed(),
                            {partition->remote.covered().begin(), partition->remote.covered().end()}});
  }
  return out;
}

}  // namespace atolldb::node
