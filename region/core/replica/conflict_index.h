#pragma once
// Lists the keys of a partition that are in conflict (crdt/deltas/conflict.h), so that a listing reads only
// their rows. The index costs nothing if there are no conflicts. An update can cause a conflict only if it
// writes a journal record, or if it is not *fresh*: its coordinator may not have seen all that this replica
// has. Only an update of a listed key can end a conflict.
//
// An entry may be outdated, so its reader checks the key. No entry is missing, except while the index is
// being built: after a sync, and at the first start of a version that has the index.
//
// The entry of an open conflict also names the values that the conflict had when somebody may first have read
// it. A resolution without a context journals all other values that it replaces. Only the coordinator knows
// whether anybody has read a conflict, so other replicas keep the values with which the conflict opened.
//
// Meta keys: 'c' partition | hash 8 | database and tag 1 | id 16 | key, where tag and id are those of a place
// (crdt::in_conflict), and the database has the upper 4 bits. The value is empty, or the count of
// reads (16 bytes) and an encoded context. 'c' partition holds the incarnation number of the process that
// last kept the index complete, and a version.

#include <bitset>
#include <optional>
#include <vector>

#include "crdt/base/placement.h"
#include "crdt/deltas/delta.h"
#include "crdt/deltas/difference.h"
#include "crdt/replica/replica.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class ConflictIndex {
 public:
  ConflictIndex(storage::Store& store, const Placement& placement, crdt::Replica& data)
      : store_(store), placement_(placement), data_(data) {}

  // The update was merged into the rows. Returns the places that are newly in conflict.
  std::vector<crdt::RowName> note_merged(const crdt::Delta& delta, bool fresh, storage::Batch& batch);
  // Returns the number of keys and fields that have siblings.
  size_t open() const { return open_; }
  // Returns whether even a fresh update of the key has to be checked.
  bool is_watched(KeyView key) const { return watches_any() && watches(placement_.place(key).hash); }
  // Watches the key until forget_expected(), because a fresh update may not have seen what the key has now.
  void expect(KeyView key) { expected_.add(placement_.place(key).hash); }
  void forget_expected() { expected_ = {}; }
  // Schedules these leaves to be read again, because their rows have changed without note_merged().
  void begin_again(const crdt::Leaves& leaves, storage::Batch& batch);

  // Reads are counted while this node coordinates the partition. `epoch` is the epoch's number, or else 0.
  void count_reads_in(uint64_t epoch) { counting_in_ = epoch; }
  void note_read() { ++reads_; }
  // Returns the values that the conflict had when it may first have been read, or nothing without a conflict.
  std::optional<crdt::NamedContext> first_read(KeyView key, const crdt::RowName& place) const;

  // Recovers the index from a checkpoint. `start` is the incarnation number of the process that wrote it.
  void restore(uint32_t start);
  // Checks about `rows_max` further rows and entries, and returns their number, or 0 if the index is
  // complete. `found` is called for each place that was not listed, such as a conflict from a sync.
  using Found = std::function<void(KeyView key, const crdt::RowName& place)>;
  size_t build(uint32_t start, size_t rows_max, storage::Batch& batch, const Found& found = {});
  bool whole() const { return step_ == Step::none; }

  struct Entry {
    Key key;
    crdt::RowName place;
  };
  struct Page {
    std::vector<Entry> entries;
    Bytes next;  // where the next page begins, or empty after the last page
  };
  // Returns the entries from the cursor `from` on. An empty cursor starts at the first entry.
  Page page(BytesView from, size_t entries_max) const;
  std::vector<crdt::RowName> places_of(KeyView key) const;

 private:
  enum class Step : uint8_t { rows, entries, none };

  // A set of keys by their hashes, which may give false positives.
  struct KeyFilter {
    bool may_have(uint64_t hash) const { return any && bits[hash % bits.size()]; }
    void add(uint64_t hash) {
      bits.set(hash % bits.size());
      any = true;
    }
    bool any = false;
    std::bitset<4096> bits;
  };

  Bytes name_of(const KeyPlace& at, KeyView key, const crdt::RowName& place) const;
  Bytes begin() const;
  static Bytes kept_since(uint32_t start);
  void look_at_others(const KeyPlace& at, const crdt::Delta& delta, storage::Batch& batch);
  bool look_at(const KeyPlace& at, KeyView key, const crdt::RowName& place, storage::Batch& batch);
  bool set(const KeyPlace& at, KeyView key, const crdt::RowName& place, bool in_conflict,
           storage::Batch& batch);
  Bytes count_of_reads() const;
  Bytes value_of(KeyView key, const crdt::RowName& place) const;
  bool watches_any() const { return listed_.any || expected_.any; }
  bool watches(uint64_t hash) const { return listed_.may_have(hash) || expected_.may_have(hash); }
  void read_again(const crdt::Leaves& leaves);
  size_t build_from_rows(size_t rows_max, storage::Batch& batch, const Found& on_found);
  size_t drop_outdated(size_t entries_max, storage::Batch& batch);

  storage::Store& store_;
  const Placement& placement_;
  crdt::Replica& data_;
  KeyFilter listed_;  // the keys that have or had an entry
  KeyFilter expected_;
  size_t open_ = 0;         // the number of entries, without those of journals
  Step step_ = Step::none;  // An empty partition has no conflicts.
  crdt::Leaves unread_;     // leaves whose rows have yet to be read
  Bytes cursor_;            // how far the present step has got
  uint32_t noted_ = 0;      // the incarnation number in the stored entry of the whole index
  uint64_t counting_in_ = 0, reads_ = 0;
};

}  // namespace atolldb::region
