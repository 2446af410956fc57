#pragma once
// The mutators that settle conflicts in bulk (docs/internals/data-model.md, Settlements). The conflicts of
// one call are those of one place, as conflicts_at() returns them.
//
// Invariants:
// - Every value that a settlement takes away goes to the conflict journal, and evicts no record there.
// - A settlement does nothing if it would take away a value that its user has not seen. The result then has
//   no delta, and `found` is set.
// - No settlement of open conflicts uses a new timestamp, so a later write in flight still wins.

#include <span>

#include "crdt/deltas/conflict.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt::settlements {

struct Settling {
  Replica& replica;
  KeyView key;
  const DotSet& seen;  // the replica's version vector when the user listed the conflicts
  Dot dot;
};

// Moves the losing values to the journal, and writes nothing else.
Result<Mutation> keep_winner(const Settling& by, std::span<const Conflict> losers);
// Makes the losing value the only value. Increments stay if they can be added to that value.
Result<Mutation> take_loser(const Settling& by, const Conflict& loser);
// Replaces all values and increments by `value`, which gets the winner's TTL. A list's value consists of
// netstrings.
Result<Mutation> write_merged(const Settling& by, const Conflict& loser, BytesView value);
// Writes a lost value back as a new write.
Result<Mutation> restore_lost(const Settling& by, const Conflict& lost, Hlc hlc);

}  // namespace atolldb::crdt::settlements
