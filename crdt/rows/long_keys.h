#pragma once
// The names of long keys (docs/internals/data-model.md, Long keys). The row keys of a long key hold only its
// fingerprint, so each replica stores the key's bytes once, in a *name entry* behind the partition's rows.
// Requests, deltas and syncs carry the whole key. Only code that starts from a row needs the entry.
//
// Invariant: a long key has a name entry exactly if it has a row. Digests do not cover the entries, because
// replicas may differ in rows that have no live dot.

#include <optional>

#include "crdt/encoding/digest.h"
#include "crdt/rows/rows.h"

namespace atolldb::crdt {

// Returns the key whose rows begin with `prefix`. Returns nothing for a long key that has no rows, or whose
// name the disk has lost.
std::optional<Key> find_key(Rows& rows, BytesView prefix);

// Returns whether the key has rows, but no name.
bool has_lost_name(Rows& rows, BytesView prefix);

// Writes or erases the name entry of a long key whose rows have changed. A caller that has added no row need
// not know the key, and may pass any short `key`.
void update_name(Rows& rows, BytesView prefix, KeyView key = {});

// Returns the digest that a check counts for a row whose key has lost its name. The row's leaf then differs
// from its stored digest, and is repaired like a leaf with a missing row.
inline std::optional<Digest> digest_without_name(BytesView row_key, const std::optional<Digest>& digest) {
  return digest ? std::optional(hash_of(row_key, {})) : std::nullopt;
}

}  // namespace atolldb::crdt
