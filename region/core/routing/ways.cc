#include "region/core/routing/ways.h"

#include <algorithm>

#include "region/core/operations/conditions.h"
#include "region/request/arguments.h"
#include "region/request/request_own_keys.h"

namespace atolldb::region {

namespace {
// Only a quorum can tell whether a replica has everything that a session has seen.
bool keeps_session(const Request& request) {
  return !request.seen.empty() && request.on_behind != OnBehind::stale;
}

// Tools rely on complete lists of keys and conflicts, so a single replica returns such a list only if the
// request itself asks for R = 1. A dump always needs the coordinator.
bool may_read_one_replica(const topology::Region& region, const Request& request) {
  if (!reads_weakly(request.r, region)) return false;
  const OpSite site = info_of(request.op).site;
  return site == OpSite::value ||
         (site == OpSite::partition && request.r == 1 && !has_trait(request.op, op_table::kReadsPartition));
}

bool may_write_weakly(const NodeState& node, const Request& request) {
  if (!can_be_weak(request)) return false;
  const topology::Region& region = node.home();
  const uint32_t named = write_quorum(request), w = named != 0 ? named : region.w;
  if (w == 1) return writes_weakly(named, region);
  const auto others_up = std::ranges::count_if(
      node.peers.all(), [](const auto& peer) { return peer.second.local && peer.second.up; });
  return is_sloppy(request) && !takes_request_id(request.op) && others_up + 1 >= int64_t{w};
}
}  // namespace

bool can_be_weak(const Request& request) {
  return has_trait(request.op, op_table::kMayBeWeak) && !is_conditional(request) && !keeps_session(request);
}

Way way_of(const NodeState& node, const Request& request) {
  const uint32_t n = node.home().n;
  if (request.needs_quorum || arg::IsWoken::of(request) || keeps_session(request) || n == 1 ||
      write_quorum(request) > n || is_own(request.key) || !node.compatibility.allows(Feature::weak_quorums))
    return Way::quorum;
  if (reads_key(request.op))
    return may_read_one_replica(node.home(), request) ? Way::one_replica : Way::quorum;
  return may_write_weakly(node, request) ? Way::weak_write : Way::quorum;
}

}  // namespace atolldb::region
