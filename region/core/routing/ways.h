#pragma once
// Decides whether a request takes the ordinary way to a quorum, or has asked for less than a quorum
// (docs/internals/replication.md, rules 34 to 36). The node that receives the request from its client makes
// this decision, once.

#include <cstdint>

#include "region/core/state/node_state.h"
#include "region/request/request.h"

namespace atolldb::region {

enum class Way : uint8_t {
  quorum,
  one_replica,  // a read that any replica answers
  weak_write,   // a write with W = 1, or with a sloppy quorum
};

// Returns whether the region's quorums need not overlap. Its R = 1 or W = 1 then applies to every request.
inline bool has_loose_quorums(const topology::Region& region) { return region.r + region.w <= region.n; }

// Returns whether a request with these quorums may take another way than the ordinary way.
inline bool has_weak_quorums(const NodeState& node, const Request& request) {
  return request.r == 1 || request.w == 1 || is_sloppy(request) || has_loose_quorums(node.home());
}

// Returns whether the write is of a kind that does not need a quorum.
bool can_be_weak(const Request& request);
Way way_of(const NodeState& node, const Request& request);

}  // namespace atolldb::region
