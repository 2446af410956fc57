#pragma once
// The removal of a move can reach a node before the moved value, which a third region has written. The node
// then has the value's dot, but has never had the value (rule 117 of docs/internals/replication/moves.md).

#include <algorithm>
#include <vector>

#include "region/core/formats/moved_key.h"

namespace atolldb::region {

// Returns whether a stream has brought an unordered removal of one of the keys. Only such keys have no time.
inline bool may_have_overtaken_values(const std::vector<MovedKey>& keys) {
  return std::ranges::contains(keys, uint64_t{0}, &MovedKey::at_ms);
}

}  // namespace atolldb::region
