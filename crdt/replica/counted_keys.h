#pragma once
// A replica's cache of how many keys of one database each Merkle leaf has. DBSIZE fills the cache
// (region/core/operations/read_keys.cc). Writes do not touch the cache, and checkpoints omit it.
//
// Invariant: a leaf's count is right while the replica is comparable(), the leaf has the same digest, and the
// time lies in [time_ms, until_ms). Whatever changes rows without their digest drops the cache.

#include <array>
#include <cstdint>

#include "crdt/base/placement.h"

namespace atolldb::crdt {

struct CountedKeys {
  struct Leaf {
    uint64_t digest = 0;
    uint64_t until_ms = 0;  // No counted key expires earlier.
    uint64_t keys = 0;
    uint64_t rest = 0;  // Unless this is 0, only the keys with lower hashes have been counted.
  };

  std::array<Leaf, kTreeLeaves> leaves;
  uint64_t time_ms = 0;    // the time of the latest count
  uint64_t passed_ms = 0;  // the latest expiry time of the keys that were left out
};

}  // namespace atolldb::crdt
