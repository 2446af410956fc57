// The handlers of writes that name conflicts by their ids (request_conflict.h).

#include <algorithm>

#include "crdt/encoding/codec.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/reads.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"
#include "region/request/request_conflict.h"

namespace atolldb::region {

namespace {

// The key's conflicts that have one of these ids.
std::vector<crdt::Conflict> find(const NodeState& node, Partition& partition, KeyView key,
                                 const std::vector<BytesView>& ids) {
  std::vector<crdt::Conflict> out;
  const uint64_t hash = node.topology.placement.place(key).hash;
  for (const crdt::RowName& place : partition.conflicts().places_of(key))
    for (crdt::Conflict& conflict : partition.data().conflicts(key, place))
      if (std::ranges::count(ids, BytesView(conflict_id(hash, key, conflict))) > 0)
        out.push_back(std::move(conflict));
  return out;
}

Result<crdt::Mutation> none(const Partition& partition) {
  if (partition.conflicts().whole()) return crdt::Mutation{};
  return {Errc::unavailable, "the index of conflicts is being built; try again soon"};
}

}  // namespace

// Without a delta: there is no such conflict any more, because somebody has put it right.
// Errc::refused: the sum was counted in another region, which alone can tell what has been brought back.
Result<crdt::Mutation> restore_conflict(const NodeState& node, Partition& partition, const Request& request,
                                        const Dot& dot, crdt::Hlc stamp) {
  const std::vector<Bytes>& args = request.args;
  if (args.size() == 2 && args[1].size() != crdt::kDotBytes) return wrong_arguments(request);
  const auto found = find(node, partition, request.key, {args[0]});
  if (found.empty()) return none(partition);
  const crdt::Conflict& conflict = found.front();
  if (conflict.lost && conflict.what == crdt::Hidden::added) {
    const topology::Node* counted = node.topology.find(conflict.dot.actor.node);
    if (counted == nullptr)
      return {Errc::invalid, "the node that counted the sum has left the topology: add what is missing"};
    if (counted->region != node.region)
      return {Errc::refused, "the sum was counted in region " + node.topology.region(counted->region).name +
                                 ": restore it there"};
  }
  const Dot shown = args.size() == 2 ? crdt::unpack_dot(args[1]) : Dot{};
  return partition.data().write_back(request.key, conflict, shown, dot, stamp);
}

Result<crdt::Mutation> drop_conflicts(const NodeState& node, Partition& partition, const Request& request,
                                      const Dot& dot, crdt::Hlc stamp) {
  std::vector<crdt::RowName> records;
  for (const crdt::Conflict& one :
       find(node, partition, request.key, {request.args.begin(), request.args.end()}))
    if (one.lost) records.push_back(crdt::record_row(one));
  if (records.empty()) return none(partition);
  return partition.data().expire(request.key, records, dot, stamp);
}

}  // namespace atolldb::region
