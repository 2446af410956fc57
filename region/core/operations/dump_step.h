#pragma once
// Says which rows a page of a dump will walk, so that the request can wait for them (Store::read_ahead).

#include "region/request/request.h"
#include "storage/interface/store.h"

namespace atolldb::region {

struct NodeState;

// Requires: the operation is Op::dump. The step has no ranges if the request is invalid.
storage::ScanStep step_of_dump(const NodeState& node, PartitionId partition, const Request& request);

}  // namespace atolldb::region
