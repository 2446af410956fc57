#pragma once
// Estimates the size of a read's reply without building the reply (rule 77).

#include <optional>

#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

// Returns the bytes of the key's rows. Returns nothing if they are many, or would be slow to read.
std::optional<size_t> measure_key(const NodeState& node, const Partition& partition, KeyView key);

// Returns false if the reply may be large.
bool has_small_reply(const NodeState& node, const Partition& partition, const Request& read);

}  // namespace atolldb::region
