#pragma once
// Helpers shared by the files that implement expiry.h. `string` is always the key's stored string row.

#include <vector>

#include "crdt/replica/expiry.h"
#include "crdt/replica/key_state.h"

namespace atolldb::crdt {

// The journal keeps a value for this long if a concurrent EXPIRE has ended the value.
inline constexpr uint64_t kExpiryRecordMs = uint64_t{7} * 24 * 3'600'000;

// -- expiry.cc

// Whether the sibling `named`, to which a timer applies, may still arrive and has not been overwritten here.
bool is_awaited(const KeyRows& key, const Row& string, const Dot& named);
// A timer inherits the names of overwritten values from the timers that it replaces, because a third region
// may receive the timer before the overwrite. This function appends at most kOverwrittenNamesMax such names.
// It prefers each actor's first value, which may depend most on the timer, and then the latest values.
inline constexpr size_t kOverwrittenNamesMax = 16;
void inherit_overwritten(std::vector<Dot> overwritten, std::vector<Dot>& names);
// Makes the delta keep each timer whose values may still be in flight. A timer that names siblings stays
// until they are all superseded. A timer without names stays while its row retains a context. Such a timer
// would also expire later writes, so a write that `ends` the key's life (SET, DEL) removes it (G5).
void keep_timers(const KeyRows& key, const Row& string, const std::vector<Dot>& replaced, bool ends,
                 Delta& delta);
// Adds a journal record for a value that a concurrent EXPIRE has made expire. Returns the record's size.
size_t record_expiry(const KeyRows& key, const RowName& name, const Row& stored, const Live& l, Delta& delta);

// -- expiry_anchors.cc

// Whether the row's baseline must stay, because it is the timer's anchor or the mark of a delete that the
// timer has not seen.
bool needs_baseline(const Timer& timer, const RowName& name, const Row& row);
// Whether the timer also ends the values that it has not seen.
bool is_anchored(const Replica& replica, BytesView prefix, const TimerScope& scope);
// Returns the part which records that the update `dot` has deleted a collection.
Part delete_mark(const Dot& dot);
void choose_anchor(const KeyState& key, const Actor& own, TimerScope& scope);
// Whether `l` is the anchor through which a TTL in force applies to values that the TTL had not seen.
bool is_needed_as_anchor(const KeyState& key, const RowName& name, const Row& stored, const Live& l);
// Whether a timer in force may reach some values only through a concurrent timer that has passed, or through
// an anchor that has expired.
bool relies_on_expired(const KeyState& key, const Timer& timer);
void keep_anchors(const KeyState& key, const Row& string, Delta& delta);
// Makes an update that deletes the key remove the anchors that its baselines have kept.
void release_anchors(Delta& delta);

// -- expiry_basis.cc

// These set Live::basis of a `value` that keeps the TTL, and that has its expiry time already.
void give_basis_to_string(const KeyState& key, Live& value);
void give_basis_to_field(const KeyState& key, const Row& stored, const Row& shown, Live& value);

// -- expiry_closing.cc

// Returns the updates that the timer has seen, and that may still arrive here.
DotSet awaited_by(const KeyRows& key, const TimerScope& scope);
// Whether `l` is a field timer that gives an expiry time to a value which may still arrive.
bool is_early_field_timer(const KeyRows& key, const Row& stored, const Live& l);
// Makes the delta close each timer that it would remove although the timer's values may still arrive.
// Requires: all nodes read format 15, and the parts are sorted.
void close_early_timers(const KeyRows& key, const Row& string, Delta& delta);

// -- expiry_removal.cc

void remove_expired_with(const KeyState& key, Delta& delta);

// This is false only under a canary, which both the general path and the short path of SET obey.
bool deadlines_are_indexed();

}  // namespace atolldb::crdt
