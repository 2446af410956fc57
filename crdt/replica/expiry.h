#pragma once
// The TTL operations for keys of any type (tests/model/EXPIRY.md). They read the replica at its current time,
// and change only the delta that they are given or return. A *timer* records an EXPIRE or PERSIST. A *life*
// of a key lasts from a write of the absent key until the key expires.

#include <optional>
#include <vector>

#include "crdt/replica/idle_timers.h"
#include "crdt/replica/key_rows.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

struct Life {
  bool present = false;
  uint64_t until_ms = kNever;  // the expiry time of the value that an ordinary read returns
};
Life life_of(const Replica& replica, KeyView name);

// Implements EXPIRE, or PERSIST if `until_ms` is kNever. The result has no delta if the key is absent, or if
// PERSIST finds no TTL. Requires: `until_ms` has not passed.
Result<Mutation> set_deadline(const Replica& replica, KeyView name, uint64_t until_ms, const Dot& dot,
                              Hlc hlc);

// Adds expiry times to a mutator's delta: the written values expire at `until_ms`, or by default with the
// key. The delta is also changed to keep expired values, unless it deletes or replaces them. `with_context`
// marks a SET that replaces only some siblings.
void date(const Replica& replica, Delta& delta, std::optional<uint64_t> until_ms, bool with_context);
// Makes the delta keep even the expired values that it replaces. Call this before date() for a write like SET
// NX or APPEND, which would have acted differently if those values had not expired.
void spare_expired(const Replica& replica, Delta& delta);
// Marks the string that the delta writes as one that keeps the key's TTL, so that a concurrent EXPIRE or
// PERSIST extends it. Call this after date().
void mark_kept_ttl(const Replica& replica, Delta& delta);
// Removes that mark if the delta leaves a timer in place that would extend the string at once. Such a timer
// stays only for other values, and must not undo a TTL that was set after it.
void unmark_beside_longer_timer(const Replica& replica, Delta& delta);
// Removes the marks of siblings and field timers, which nodes before format 12 cannot read.
void unmark_ttls(Delta& delta);
// Adds a timer (an implicit EXPIRE) to an update that creates a collection. Call this after date().
void add_timer(const Replica& replica, Delta& delta, uint64_t until_ms, Hlc hlc);

// With several regions, the delete of a collection leaves a mark, which keeps a concurrent EXPIRE from the
// key's next life. A clear has that mark already. This function adds it to a delta that removes the last
// items.
void mark_if_emptied(const Replica& replica, Delta& delta);
inline bool is_delete_mark(const Part& part) { return part.baseline && part.baseline->is_delete_mark(); }

// Whether the reads so far have passed expired values whose TTL another region may have extended.
bool may_hide_extended(const Replica& replica);
// Makes a write also remove those of the distinct `items` that have expired, and returns their number.
size_t discard_expired(const KeyRows& key, const std::vector<RowName>& items, const Dot& dot,
                       Mutation& write);

struct Expired {
  std::optional<Delta> delta;      // the update that removes the expired values, if there are any
  uint64_t next_ms = kNever;       // when to check the key for expired values again
  bool has_more = false;           // Further fields can be removed at once.
  bool has_marked_layers = false;  // The key also awaits collect_layers(), which `next_ms` does not cover.
};
// Builds the removal of the key's expired values. Requires: no coordinator can still extend their TTL.
// A coordinator passes `idle` if the cluster has a third region.
Expired remove_expired(const Replica& replica, KeyView name, const Dot& dot, IdleTimers* idle = nullptr);

// The period in which another region may have changed TTLs without this replica's knowledge. It lasts from
// that region's watermark until the last time that the region received updates.
struct Unheard {
  uint64_t from_ms = 0, until_ms = 0;
};
// Removes some expired generations (lives) of a key that expires repeatedly while remove_expired() must wait
// for another region. This bounds the key's size (kExpiredLivesKept).
std::optional<Delta> remove_surplus_lives(const Replica& replica, KeyView name, const Dot& dot,
                                          const std::vector<Unheard>& regions);

}  // namespace atolldb::crdt
