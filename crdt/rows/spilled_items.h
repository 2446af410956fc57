#pragma once
// Holds the changed items of a large draft in sorted, compressed blocks. An item needs about 40 bytes beside
// its data here, and about 700 bytes in the draft's maps.
//
// Invariants:
// - A block is stored under the row key of its first item.
// - A block that exceeds the usual size has only one item.

#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "crdt/rows/rows.h"

namespace atolldb::crdt {

class SpilledItems {
 public:
  struct Item {
    Bytes seen;                // The draft encodes here what its writes have seen of the row.
    std::optional<Bytes> row;  // An erased row is empty, and an unchanged row is absent.
  };

  // All row keys in put() begin with `prefix`, which outlives the object.
  explicit SpilledItems(BytesView prefix) : prefix_(prefix) {}

  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  // Returns how often an item was decompressed, so that tests can count the work.
  size_t expansions() const { return expansions_; }

  // Requires: the item is not here.
  void put(BytesView key, const Item& item);
  std::optional<Item> find(BytesView key) const;
  std::optional<Item> take(BytesView key);
  // Removes and returns the first few items. Requires: !empty().
  std::vector<std::pair<Bytes, Item>> take_first();

  // Visits the rows from <= key < to, including erased rows. `walk_beneath` visits the other rows of that
  // range, in the same direction. An unchanged item that it omits counts as erased, so that the caller
  // can learn to jump over such items.
  void walk(BytesView from, BytesView to, bool descending, const Rows::Visitor& visit,
            const std::function<void(const Rows::Visitor&)>& walk_beneath) const;

 private:
  using Blocks = std::map<Bytes, Bytes, std::less<>>;
  class Cursor;

  Blocks::const_iterator block_of(BytesView key) const;
  Bytes key_of(BytesView entry) const;
  Item item_of(BytesView entry) const;
  size_t filter_bit_of(BytesView name) const;
  void add_to_filter(BytesView name);
  void splice(Blocks::const_iterator block, BytesView replaced, BytesView entry);
  void store(Blocks::const_iterator next, BytesView entries);

  BytesView prefix_;
  Bytes sample_;  // All items are compressed like the first item that was put.
  Blocks blocks_;
  size_t size_ = 0;
  mutable size_t expansions_ = 0;
  // A write looks each new row up several times. This Bloom filter answers most of these lookups.
  std::vector<bool> filter_;
};

}  // namespace atolldb::crdt
