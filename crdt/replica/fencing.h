#pragma once
// Puts the string fences of version 0.7 into a coordinator's updates, and removes them again
// (tests/model/fence_model.py). Only an upgrade from that version needs this file: from format 17 on, deletes
// leave the fences of key_fencing.h instead.

#include "crdt/replica/key_rows.h"

namespace atolldb::crdt {

// Makes each part of a string row carry the row's fences, and gives each marked delete a new fence. A part
// with a version vector omits the fences in `passed`, and thereby removes them. Call this once for an update.
void carry_fences(const Replica& replica, const DotSet& passed, Delta& update);

// Returns an update that keeps all visible siblings and all timers of `string`, the key's stored string row.
// With carry_fences(), the update removes the passed fences and the hidden siblings. The update follows the
// kept dots that are not `everywhere`, because it also voids the values that those dots have replaced.
Delta keep_visible(const KeyRows& key, const Row& string, const DotSet& everywhere, const Dot& dot);

}  // namespace atolldb::crdt
