#pragma once
// The indexes of the new lives (new_life.h) of one replica's collections. A collection is named as in
// ItemCounts, by the key's prefix and the tag of its items.
//
// Invariant: the indexes take at most kBytesMax together. An index that grows beyond that is replaced by an
// empty one that readers cannot use, so that it is not built again for the same life.

#include <map>
#include <memory>

#include "crdt/rows/new_life.h"

namespace atolldb::crdt {

class NewLives {
 public:
  static constexpr size_t kBytesMax = 32U << 20;

  bool empty() const { return lives_.empty(); }
  // Returns null if the collection has no index.
  std::shared_ptr<NewLife> find(BytesView collection) const;
  void put(BytesView collection, std::shared_ptr<NewLife> life);
  // Gives the collection an index that readers cannot use.
  void give_up(BytesView collection, uint64_t from_ms);
  void drop(BytesView collection);

  // An item's row is about to become `row`. Returns false if the collection has no usable index afterwards.
  bool note_row(BytesView collection, const RowId& id, const Row& row);
  // The key's string row is about to become `string`. An index goes with the timer at which its life began.
  void note_timers(BytesView prefix, const Row& string);

 private:
  std::map<Bytes, std::shared_ptr<NewLife>, std::less<>> lives_;
  size_t bytes_ = 0;
};

}  // namespace atolldb::crdt
