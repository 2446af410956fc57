#pragma once
// Names a key that a move has changed (rule 117 of docs/internals/replication/moves.md).

#include <cstdint>

#include "crdt/base/ids.h"

namespace atolldb::region {

struct MovedKey {
  static constexpr uint64_t kAnyHash = 0;  // This hash stands for all keys of the partition.
  // On disk and on the wire: never renumber.
  enum class Kind : uint8_t {
    across = 0,     // The update has prerequisites.
    within = 1,     // The update moves data within the partition, from where a later move may take it on.
    passed_on = 2,  // The sender has got the update from another region.
  };
  uint64_t hash = 0;
  Dot dot;  // This is the actor's latest update of the key that belongs to a move.
  uint64_t at_ms = 0;
  Kind kind = Kind::across;
  void fields(auto& io) { io(hash, dot, at_ms, kind); }
};

}  // namespace atolldb::region
