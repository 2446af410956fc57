#pragma once
// The conditions under which a dump or the change feed may read a partition. Both checks fail with
// Errc::unavailable, and are defined in backup_operations.cc.

#include "crdt/base/result.h"

namespace atolldb::region {

struct NodeState;
class Partition;

// Checks that the rows hold every acknowledged write.
Status check_has_all_keys(const NodeState& node, const Partition& partition);
// Checks that the rows show exactly the updates of the version vector.
Status check_is_not_merging(const Partition& partition);

}  // namespace atolldb::region
