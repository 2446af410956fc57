#pragma once
// Puts a saved bitmap back so that it unites with the bitmap that clients have begun since the backup, as the
// bitmaps of two regions do (rule 9 of docs/internals/backup.md).

#include "crdt/deltas/piece.h"
#include "crdt/replica/key_state.h"
#include "crdt/replica/mutation.h"

namespace atolldb::crdt {

// Returns false if the checked piece has to be put back like any other string.
bool goes_back_as_bitmap(const Replica& replica, const PutBack& put, Hlc now);
// Requires: goes_back_as_bitmap(). `stamp` is the bitmap's timestamp.
Result<Mutation> put_back_bitmap(Replica& replica, PutBack&& put, Hlc stamp, const Dot& dot, Hlc hlc);

}  // namespace atolldb::crdt
