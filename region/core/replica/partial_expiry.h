#pragma once
// A reader of the change feed has one expiry time for each key and field. Concurrent TTLs can end only a part
// of either, such as some increments of a counter, or a string that hides a set. The content then changes
// without an update, so the feed has to report it again (rule 59 of docs/internals/replication.md).

#include <vector>

#include "crdt/replica/key_state.h"

namespace atolldb::region {

// A replica that cannot remove an expired part moves the key's entry in the expiry index to a multiple of
// this time. Such an entry does not tell when the part has expired.
inline constexpr uint64_t kPostponedExpiryMs = 60'000;

// The result may name changes that a reader could have foreseen.
struct PartialExpiry {
  bool changes_key = false;
  std::vector<crdt::RowName> fields;  // Unless `changes_key` is set, only these fields have changed.
  uint64_t next_ms = crdt::kNever;    // The key has to be examined again at this time.
  size_t rows_read = 0;
  bool has_unread_rows = false;  // The caller has to examine changed rows with find_expiry_of_rows().
};

// Finds what has expired after `after_ms` and up to the replica's time, in all rows of the key.
PartialExpiry find_partial_expiry(const crdt::KeyState& key, uint64_t after_ms);
// Finds only `next_ms` of a key that an update has changed. It is kNever if the expiry index has that time.
PartialExpiry find_unlisted_expiry(const crdt::KeyState& key);
// Finds only `next_ms` of these rows.
PartialExpiry find_expiry_of_rows(const crdt::KeyState& key, const std::vector<crdt::RowName>& rows);

}  // namespace atolldb::region
