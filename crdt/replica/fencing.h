#pragma once
// Puts fences into a coordinator's updates, and removes them again (rule 107 of
// docs/internals/replication/caches.md; tests/model/fence_model.py). Mutators and drafts only mark their
// deletes. The finished update gets its fences from carry_fences().

#include "crdt/replica/key_rows.h"
#include "crdt/replica/mutation.h"

namespace atolldb::crdt {

// Marks the result of Replica::del(), so that its update leaves a fence. An absent key gets an update, too.
void ask_for_fence(const Replica& replica, KeyView key, const Dot& dot, Mutation& deletion);

// Makes each part of a string row carry the row's fences, and gives each marked delete a new fence. A part
// with a version vector omits the fences in `passed`, and thereby removes them. Call this once for an update.
void carry_fences(const Replica& replica, const DotSet& passed, Delta& update);

// Returns an update that keeps all visible siblings and all timers of `string`, the key's stored string row.
// With carry_fences(), the update removes the passed fences and the hidden siblings. The update follows the
// kept dots that are not `everywhere`, because it also voids the values that those dots have replaced.
Delta keep_visible(const KeyRows& key, const Row& string, const DotSet& everywhere, const Dot& dot);

}  // namespace atolldb::crdt
