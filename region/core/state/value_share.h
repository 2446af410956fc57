#pragma once
// Bounds the concurrent values of one key or field. They lie in one row, and one update has to be able to
// replace them all, so they may have crdt::kRowValuesBytesMax together. Regions write without asking each
// other, and a value that was acknowledged cannot be refused later. Therefore each region keeps to an equal
// share of that bound. Up to seven regions, the share is the largest value.

#include "crdt/replica/replica.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

// The bytes that one region may hold in a key or field.
size_t value_share(const NodeState& node);

// Refuses and logs an update of this region that exceeds the share. Errc::too_large.
Status check_value_share(const NodeState& node, const crdt::Replica& data, const crdt::Delta& delta);

// Fails for a long key until the cluster has agreed on Feature::long_names. check_value_share() does the same
// for long members and field names.
Status check_key_format(const NodeState& node, size_t key_bytes);

}  // namespace atolldb::region
