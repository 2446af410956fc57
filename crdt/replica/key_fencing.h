#pragma once
// Puts fences into a coordinator's updates (rule 107 of docs/internals/replication/caches.md). Mutators and
// drafts only mark their deletes and replacements. The finished update gets its fences from
// carry_key_fences(), and replica_fences.cc merges them.

#include <functional>
#include <optional>
#include <vector>

#include "crdt/replica/key_rows.h"
#include "crdt/replica/mutation.h"
#include "crdt/rows/partition_fences.h"

namespace atolldb::crdt {

// Returns whether the key stores a value that another region can change in part: a number, a collection or a
// string in extents. Expired values count, because the other region may have extended their TTL.
bool is_divisible(const KeyRows& key);

// Marks the result of Replica::del(), so that its update leaves a fence. An absent key gets an update, too.
void ask_for_fence(const Replica& replica, KeyView key, const Dot& dot, Mutation& deletion);
// Marks an update that clears its key, if the key is divisible.
void fence_replacement(const Replica& replica, Delta& replacement);
// Marks a section that changes a divisible string into text, as an APPEND to a number does. The eviction of
// that text will leave no fence.
void fence_change_into_text(const Replica& replica, KeyView key, const Dot& dot, std::vector<Part>& parts);
// Returns an update that removes the whole key by a fence alone, however large the key is.
Delta evict_by_fence(const Replica& replica, KeyView key, const Dot& dot);
// Returns an update that removes all keys of the range around `key`, together with their fences.
Delta fence_range(const Replica& replica, KeyView key, uint8_t shift, const Dot& dot);

// Makes each section carry its key's fences, and gives each marked section a new fence. `is_cache` decides
// the kind of a delete's fence. Call this once for an update.
void carry_key_fences(const Replica& replica, bool is_cache, Delta& update);

// Returns the section's part for the fence row, or null. The parts must be sorted.
const Part* find_fence_part(const std::vector<Part>& parts);
// Returns whether the section has a new fence of the update `dot`.
bool leaves_key_fence(const std::vector<Part>& parts, const Dot& dot);
// Returns whether merging the update would erase a range with a key that `test` accepts. `test` gets a
// predicate that says whether a key lies in the range.
using KeyTest = std::function<bool(KeyView)>;
bool erases_range(const Replica& replica, const Delta& update,
                  const std::function<bool(const KeyTest&)>& test);
// Returns the stored keys of the ranges that merging the update would erase, apart from the update's own
// keys. Returns nothing if the update erases no range.
std::optional<std::vector<Key>> keys_in_erased_ranges(const Replica& replica, const Delta& update);
// Returns the prefixes of the range's stored keys.
std::vector<Bytes> prefixes_in_range(const Replica& replica, const HashRange& range);

}  // namespace atolldb::crdt
