#pragma once
// Counts the keys of one database in one partition for DBSIZE, without a walk over the keys
// (docs/internals/data-model.md, Key counts).

#include <optional>

#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

struct PartitionKeys {
  uint64_t keys = 0;
  size_t rows = 0;  // The count has cost as much as a walk over so many rows.
};

// Returns nothing if the caller has to list the partition's keys instead.
std::optional<PartitionKeys> count_keys(const NodeState& node, Partition& partition, uint8_t database);

}  // namespace atolldb::region
