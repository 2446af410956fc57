#pragma once
// Refuses the writes for which a cache cannot make room (rule 106 of docs/internals/replication/caches.md).
// Only the writes of this region's clients are checked, and a write that adds no data always passes.

#include "region/core/quorum/term.h"

namespace atolldb::region {

// Returns whether the key is one of those that Atoll keeps for itself, which no cache evicts or refuses.
bool is_never_evicted(KeyView key);
// Returns whether the database is a cache that evicts only keys with a TTL.
bool is_volatile_cache(const Term& term, uint8_t database);

// Fails with cause::kOutOfMemory. Requires: the update has not been encoded yet.
Status check_cache_room(const Term& term, const crdt::Delta& update);
// Returns whether a write of such a value may well be refused. It then must not skip the check, and should
// not share its update with other requests.
bool may_lack_cache_room(const Term& term, KeyView key, size_t value_bytes);

}  // namespace atolldb::region
