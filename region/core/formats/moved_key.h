#pragma once
// Names a key that a move has changed (rule 117 of docs/internals/replication/moves.md).

#include <cstdint>

#include "crdt/base/ids.h"

namespace atolldb::region {

struct MovedKey {
  static constexpr uint64_t kAnyHash = 0;  // This hash stands for all keys of the partition.
  uint64_t hash = 0;
  Dot dot;  // This is the actor's latest update of the key that belongs to a move.
  void fields(auto& io) { io(hash, dot); }
};

}  // namespace atolldb::region
