#pragma once
// The fast path of hashes, sets, sorted sets and lists. A part is *plain* if it removes an item, or gives it
// one value with at most a lone deadline (row_codec.h). If the part has seen the only value of its row, the
// new row consists of the part's own bytes, so nothing has to be decoded, merged or encoded. The rows,
// digests and indexes equal those of Replica::apply() (tests/crdt/plain_items_test.cc).

#include <optional>

#include "crdt/types/registers/plain_rows.h"

namespace atolldb::crdt {

// The items that an update replaces, as its coordinator has found them. The coordinator vouches that no
// earlier update of its actor changes the keys, except those in the update's context.
struct FoundItems {
  BytesView encoded = {};  // This is empty if the coordinator vouches for nothing.
  bool is_own = false;     // This replica is that coordinator.
};

enum class ItemsArrival : uint8_t {
  not_plain,  // Nothing has changed, and the update has to take the general path.
  merged,     // The update has caused no conflict.
  // No item has siblings, but the key may now hold several types, or several versions of a list.
  merged_unchecked,
};

class PlainItems {
 public:
  // A key with more parts takes the general path.
  static constexpr size_t kPartsMax = 512;

  // Returns whether the part adds a new item to a list, outside all versions (list_versions.h).
  static bool is_push(const Part& part);
  // Returns whether there are parts, and all of them are plain and have the same tag.
  static bool are_plain(const std::vector<Part>& parts);
  // Returns FoundItems::encoded for an update that the replica has just made.
  static Bytes describe(const Replica& replica, const Delta& delta);
  // Returns nothing unless the bytes are a valid update of one key, with only plain parts.
  static std::optional<PlainHead> check(BytesView update);
  // Merges an update that passes check(), if the key is still as the coordinator has found it. The update
  // then causes no conflict. Otherwise, returns false and changes nothing.
  static bool try_apply(Replica& replica, BytesView update, const FoundItems& found);
  // Merges an update of another region that passes check(), has at most `parts_max` parts, and has seen all
  // values that it meets. Requires: the version vector lacks the update.
  static ItemsArrival try_apply_arrival(Replica& replica, BytesView update, size_t parts_max);
  // Works like Replica::apply(), and takes the fast path for each key that allows it. `encoded` may be empty.
  static void apply(Replica& replica, const Delta& delta, BytesView encoded, const FoundItems& found);

 private:
  class OfKey;
};

}  // namespace atolldb::crdt
