#pragma once
// Writes that name conflicts by their ids (request_conflict.h).

#include "crdt/replica/replica.h"
#include "region/request/request.h"

namespace atolldb::region {

struct NodeState;
class Partition;

// Without a delta: there is no such conflict any more, because somebody has put it right.
// Errc::refused: the sum was counted in another region, which alone can tell what has been brought back.
Result<crdt::Mutation> restore_conflict(const NodeState& node, Partition& partition, const Request& request,
                                        const Dot& dot, crdt::Hlc stamp);
Result<crdt::Mutation> drop_conflicts(const NodeState& node, Partition& partition, const Request& request,
                                      const Dot& dot, crdt::Hlc stamp);

}  // namespace atolldb::region
