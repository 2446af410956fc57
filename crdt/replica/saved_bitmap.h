#pragma once
// Puts a saved bitmap back bit by bit, so that it unites with the bitmap that clients have begun since the
// backup, as the bitmaps of two regions do (rule 9 of docs/internals/backup.md).

#include <optional>

#include "crdt/deltas/piece.h"
#include "crdt/replica/key_state.h"
#include "crdt/replica/mutation.h"

namespace atolldb::crdt {

// Returns whether the key shows a string in extents that SETBIT has created, and has also changed last.
bool shows_bitmap(const KeyState& key);

// Returns nothing if the checked piece has to be put back like any other string. `stamp` is its timestamp.
std::optional<Mutation> put_back_bits(Replica& replica, const PutBack& put, Hlc stamp, const Dot& dot,
                                      Hlc hlc);

}  // namespace atolldb::crdt
