#pragma once
// The number of members of each large set and of fields of each large map, so that counting takes constant
// time (docs/internals/data-model.md, Counts). Every replica derives its own counts from its rows. They are
// no part of deltas, digests or exchanges, and a missing count only costs a walk over the rows.
//
// An *item* is an element or a field. Invariants:
// - A count is the number of item rows up to its cursor that hold a live dot which no clear in steps has
//   excluded. It knows nothing of time: expired items are counted until they are removed.
// - No such dot was written under an earlier deadline than the count's `first_deadline`. A read uses the
//   count only if this proves that no item has expired.
// - A merge reports each change of an item row. Whatever else changes rows restarts their counts.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "crdt/base/result.h"
#include "crdt/replica/version_summaries.h"
#include "crdt/rows/item_writes.h"
#include "crdt/rows/new_lives.h"
#include "crdt/rows/row.h"
#include "crdt/rows/rows.h"

namespace atolldb::crdt {

class Replica;

class ItemCounts {
 public:
  // Smaller collections are walked. While a replica has kCountsMax counts, this threshold doubles.
  static constexpr int64_t kCountedFrom = 64;
  static constexpr size_t kCountsMax = 4096;

  // Returns the number of items that a read of `replica` shows, or nothing if some may have expired. If the
  // count is not complete yet, this call completes it.
  std::optional<uint64_t> count(const Replica& replica, BytesView prefix, RowTag tag);

  // Returns a time before which the key's TTLs end no item, or nothing if they may have ended one already.
  std::optional<uint64_t> first_expiry(const Replica& replica, BytesView prefix, RowTag tag);

  // Returns the index of what was written to a large collection since its latest passed timer, or null. The
  // index is built on demand, which takes a walk over the rows if such writes exist already. A draft
  // indexes small collections, too, because a script pays for each row that it reads.
  std::shared_ptr<NewLife> new_life(const Replica& replica, BytesView prefix, RowTag tag);
  // Returns an index of the items that the key's background clear leaves. The first call walks the rows.
  std::shared_ptr<NewLife> uncleared(const Replica& replica, BytesView prefix, RowTag tag);
  // Whether it is certain that all items have expired, and that none of them needs a journal record.
  bool have_expired(const Replica& replica, BytesView prefix, RowTag tag);

  VersionSummaries& versions() { return versions_; }

  // Whether the collection has a count, which may be incomplete.
  bool is_counted(BytesView collection) const { return counts_.contains(collection); }
  // Returns the collection's count, including expired items, if that count is complete.
  std::optional<uint64_t> stored_count(BytesView collection) const;
  // Returns a number of the collection's rows that surely hold a value (value_rows.h), which may be 0.
  uint64_t known_values(const Replica& replica, BytesView collection) const;

  // The collections that have so many items, or whose count is not complete.
  std::vector<Bytes> at_least(int64_t items) const;

  // An item row is about to be stored or erased.
  struct Change {
    BytesView row_key;
    const Row& row;
    bool held_live_dot;
    uint64_t first_deadline_before;
  };
  void note_change(const Replica& replica, const Change& change);
  // The key's string row is about to become `string`.
  void note_timers(BytesView prefix, const Row& string) {
    if (base_ == nullptr && !lives_.empty()) lives_.note_timers(prefix, string);
  }
  // A clear in steps has excluded items of the key.
  void note_clear(BytesView prefix);
  // Frees the indexes that uncleared() has built for the key.
  void drop_uncleared(BytesView prefix);
  // Rows of the leaf were found missing, or were replaced.
  void restart_leaf(const Replica& replica, uint32_t leaf);

  // Makes these the counts of a draft, whose rows lie over those of `base`.
  void lay_over(const Replica& base, BytesView prefix);

  // -- counting in the background
  bool has_work() const { return !unfinished_.empty() || survey_from_.has_value(); }
  // Returns the rows with which step() continues. Most collections are small, so their first step has none.
  std::optional<RowRange> next_rows(PartitionId partition) const;
  // Counts about `rows_max` rows of one collection, or searches them for large collections. Returns the work
  // done, in rows. If `met_damage` says that a row could not be read, that collection gets no count.
  size_t step(const Replica& replica, size_t rows_max, const std::function<bool()>& met_damage);

  // -- checkpoints. The bytes are valid only with the rows of the same checkpoint.
  Bytes encode() const;
  // Empty bytes stand for a checkpoint of a version without counts: all rows are then surveyed.
  // Errc::corrupt.
  Status restore(const Replica& replica, BytesView bytes);

 private:
  enum class Stage : uint8_t {
    counting,
    complete,
    relative,  // of a draft: `items` is what the draft has added to the count of its base
  };
  struct Count {
    Stage stage = Stage::counting;
    int64_t items = 0;
    uint64_t first_deadline = kNever;
    bool deadline_may_be_later = false;  // a row that had `first_deadline` has changed
    Bytes cursor = {};                   // while counting: the key of the last row that is included
    // Describes the rows that are included, if it is not null. Checkpoints do not keep it.
    std::shared_ptr<ItemWrites> writes = {};
    bool may_have_field_ttls = false;

    void add(const Row& row);
  };
  // A collection is named by what the keys of its item rows begin with: the key's prefix and the tag.
  using Counts = std::map<Bytes, Count, std::less<>>;

  Count complete_count(const Replica& replica, BytesView collection);
  static bool none_has_expired(const Replica& replica, BytesView collection, const Count& count);
  size_t advance(const Replica& replica, BytesView collection, Count& count, size_t rows_max);
  std::shared_ptr<const ItemWrites> writes_of(const Replica& replica, BytesView collection);
  std::shared_ptr<NewLife> index_life(const Replica& stored, BytesView collection);
  std::shared_ptr<NewLife> drafted_life(BytesView collection);
  size_t survey(const Replica& replica, size_t rows_max);
  void begin_count(BytesView collection);
  void restart(BytesView collection);
  void keep(BytesView collection, const Count& count);
  void forget(BytesView collection);

  Counts counts_;
  std::set<Bytes, std::less<>> unfinished_;  // the collections whose stage is `counting`
  int64_t counted_from_ = kCountedFrom;
  std::optional<Bytes> survey_from_;  // the rows from this key on have not been surveyed
  NewLives lives_;                    // only of collections that have a count, except in a draft
  NewLives uncleared_;                // only of keys with a background clear
  VersionSummaries versions_;
  const Replica* base_ = nullptr;
  ItemWrites drafted_;  // the writes of a draft
};

}  // namespace atolldb::crdt
