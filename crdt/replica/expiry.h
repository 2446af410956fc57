#pragma once
// The operations on the TTLs of keys, whatever their type (tests/model/EXPIRY.md). They read the replica at
// its present time, and change nothing but the delta that they are given or return.

#include <optional>
#include <vector>

#include "crdt/replica/replica.h"

namespace atolldb::crdt {

struct Life {
  bool present = false;
  uint64_t until_ms = kNever;  // the expiry time of what a plain read shows
};
Life life_of(const Replica& replica, KeyView name);

// Implements EXPIRE, and PERSIST with kNever. The result has no delta if the key is absent, or if there is
// nothing to persist. Requires: `until_ms` has not passed.
Result<Mutation> set_deadline(const Replica& replica, KeyView name, uint64_t until_ms, const Dot& dot,
                              Hlc hlc);

// Completes the update of another mutator. The values that it writes get this expiry time, or else the
// key's. Expired values stay, unless the update deletes or replaces them. `with_context` marks a SET that
// replaces only some siblings.
void date(const Replica& replica, Delta& delta, std::optional<uint64_t> until_ms, bool with_context);
// Call this before date() if the write depends on what it has found, like SET NX and APPEND. The write
// would have been another one without the expiry, so it keeps even the expired values that it replaces.
void spare_expired(const Replica& replica, Delta& delta);
// Adds a timer to an update that creates a collection. Call this after date().
void add_timer(const Replica& replica, Delta& delta, uint64_t until_ms, Hlc hlc);

struct Expired {
  std::optional<Delta> delta;  // the removal, or nothing if there is nothing to remove now
  uint64_t next_ms = kNever;   // when to look at the key again
};
// Removes what has expired by the replica's time. Requires: no coordinator can still extend such a TTL.
Expired remove_expired(const Replica& replica, KeyView name, const Dot& dot);

// The period in which another region may have changed TTLs without this replica's knowledge. It lasts from
// the region's watermark until the region has last received updates.
struct Unheard {
  uint64_t from_ms = 0, until_ms = 0;
};
// Bounds the number of expired lives that a key keeps while removals have to wait (kExpiredLivesKept).
std::optional<Delta> remove_surplus_lives(const Replica& replica, KeyView name, const Dot& dot,
                                          const std::vector<Unheard>& regions);

}  // namespace atolldb::crdt
