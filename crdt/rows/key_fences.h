#pragma once
// The fences that remove a whole key (rule 107 of docs/internals/replication/caches.md;
// tests/model/key_fence_model.py). A key stores its fences in a row of its own, which digests do not cover.
//
// Invariants:
// - A list of fences ascends, and none of its fences outranks another.
// - A fence is later than all fences of its database that its writer has ever had.

#include <cstdint>
#include <tuple>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/encoding/wire.h"
#include "crdt/rows/row_key.h"

namespace atolldb::crdt {

struct KeyFence {
  // On disk and on the wire: never renumber.
  enum class Kind : uint8_t {
    range = 0,        // A cache has dropped all keys whose hashes differ only in the last `shift` bits.
    replacement = 1,  // A cache has evicted or overwritten a divisible value.
    deletion = 2,     // A client has deleted a key of a cache.
    node_deletion =
        3,  // A client has deleted a key outside caches. Each node has its own fence of this kind.
  };

  uint64_t stamp = 0;
  Dot dot;
  Kind kind = Kind::deletion;
  uint8_t shift = 0;

  bool is_range() const { return kind == Kind::range; }
  bool is_before(const KeyFence& other) const {
    return std::tie(stamp, dot) < std::tie(other.stamp, other.dot);
  }
  // Returns whether this fence takes the place of `other`, which belongs to the same key. A fence outranks
  // itself.
  bool outranks(const KeyFence& other) const;
  friend bool operator==(const KeyFence&, const KeyFence&) = default;
};
using KeyFences = std::vector<KeyFence>;

bool any_outranks(const KeyFences& fences, const KeyFence& fence);
// Adds the fence unless it is outranked, and removes the fences that it outranks.
void add_fence(KeyFences& fences, const KeyFence& fence);

// The fences are stored like the total of an actor that does not exist, so they travel with the key's value.
constexpr RowName fence_row() {
  return {RowTag::total, {'\xff', '\xff', '\xff', '\xff', '\xff', '\xff', '\xff', '\xff', '\xff', '\xfe'}};
}

// The fence row and its parts have this value in place of a baseline (docs/internals/formats/row.md).
void write(Writer& writer, const KeyFences& fences);
KeyFences read_key_fences(Reader& reader);

}  // namespace atolldb::crdt
