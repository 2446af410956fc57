#pragma once
// The rules that the files behind expiry.h share. `string` is always the key's string row as it is stored.

#include <vector>

#include "crdt/replica/expiry.h"
#include "crdt/replica/key_state.h"

namespace atolldb::crdt {

// -- expiry.cc

// Whether a sibling that a timer names may still arrive, and has not been overwritten here.
bool is_awaited(const KeyRows& key, const Row& string, const Dot& named);
// Leaves timers standing while something that they are about may be under way: one with names until all of
// them are void, one without while its row keeps a context. A timer without names would also apply to later
// writes, so it does not outlast a write that `ends` the key's life (G5).
void keep_timers(const KeyRows& key, const Row& string, const std::vector<Dot>& replaced, bool ends,
                 Delta& delta);
// Journals a value that a concurrent timer has ended. Returns the size of the record.
size_t record_expiry(const KeyRows& key, const RowName& name, const Row& stored, const Live& l, Delta& delta);
// Makes the part of an item keep the item's expired values.
void leave_expired_item(const KeyState& key, Part& part);

// -- expiry_anchors.cc

bool holds_anchor(const Replica& replica, BytesView prefix, const TimerScope& scope);
void choose_anchor(const KeyState& key, const Actor& own, TimerScope& scope);
void keep_anchors(const KeyState& key, const Row& string, Delta& delta);

// -- expiry_removal.cc

void remove_expired_with(const KeyState& key, Delta& delta);

}  // namespace atolldb::crdt
