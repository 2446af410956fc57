#pragma once
// The removal of a move can reach a node before the moved value, which a third region has written. The node
// then has the value's dot, but has never had the value (rule 117 of docs/internals/replication/moves.md).

#include <algorithm>
#include <vector>

#include "region/core/formats/moved_key.h"

namespace atolldb::region {

// An entry with this hash records such a removal. The entry of the moved key itself would not do, because a
// later move of that key replaces it.
inline constexpr uint64_t kHashOfUnorderedRemoval = 1;

// A full list has one entry for all further keys, which may stand for that record.
inline bool may_have_overtaken_values(const std::vector<MovedKey>& keys) {
  return std::ranges::any_of(keys, [](const MovedKey& key) {
    return key.hash == kHashOfUnorderedRemoval || key.hash == MovedKey::kAnyHash;
  });
}

}  // namespace atolldb::region
