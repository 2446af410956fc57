#pragma once
// Decides whether a request goes to the coordinator and its quorum as usual, or has asked for less than a
// quorum (docs/internals/replication.md, rules 34 to 36). The node that receives the request from its client
// makes this decision, once.

#include <cstdint>

#include "region/core/state/node_state.h"
#include "region/request/quorums.h"
#include "region/request/request_receipt.h"

namespace atolldb::region {

enum class Way : uint8_t {
  quorum,
  one_replica,  // a read that any replica answers
  weak_write,   // a write with W = 1, or with a sloppy quorum
};

// Returns whether the request's or the region's quorums may allow another route than Way::quorum.
inline bool has_weak_quorums(const NodeState& node, const Request& request) {
  return request.r == 1 || asks_for_weak_write(request.w) || has_loose_quorums(node.home());
}

// Returns which writes get receipts (rule 46). With one replica, no other coordinator could read them.
inline Guarding guarding_of(const NodeState& node) {
  if (!node.compatibility.allows(Feature::receipts) || node.home().n == 1) return Guarding::nothing;
  return node.host.guards_plain_sets ? Guarding::all : Guarding::all_but_plain_sets;
}

// Returns whether the write is of a kind that does not need a quorum.
bool can_be_weak(const Request& request);
Way way_of(const NodeState& node, const Request& request);

}  // namespace atolldb::region
