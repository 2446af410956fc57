#pragma once
// Which keys of a partition are in conflict (crdt/deltas/conflict.h): listing them reads this index, and no
// rows but theirs. It costs nothing where there are no conflicts. An update can only make one if it is not
// fresh, that is if its coordinator may not have seen all that this replica has; or it writes a journal
// record, and says so. Only updates of keys that are listed here can end one.
//
// An entry may stand for a conflict that is over: whoever reads it looks at the key. None is missing, but
// while the index is being built: after an exchange, and at the first start of a version that has it.
//
// The entry of an open conflict also names the values that the conflict had when somebody may first have read
// it. A resolution without a context journals all other values that it replaces. Only the coordinator knows
// whether anybody has read a conflict, so other replicas keep the values with which the conflict opened.
//
// Meta keys: 'c' partition | hash 8 | database and tag 1 | id 16 | key, where tag and id are those of a place
// (crdt::in_conflict), and the database has the upper 4 bits. The value is empty, or the count of
// reads (16 bytes) and an encoded context. 'c' partition holds the start of the process that last kept the
// index whole, and a version.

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

  // The update was merged into the rows. Returns the places that are in conflict since.
  std::vector<crdt::RowName> note_merged(const crdt::Delta& delta, bool fresh, storage::Batch& batch);
  // Keys and fields with values behind the one that is shown.
  size_t open() const { return open_; }
  // Whether even a fresh update of the key has to be looked at.
  bool is_watched(KeyView key) const { return watches_any() && watches(placement_.place(key).hash); }
  // A fresh update may not have seen what this key has now. That holds until forget_expected().
  void expect(KeyView key) { expected_.add(placement_.place(key).hash); }
  void forget_expected() { expected_ = {}; }
  // Rows of these leaves have changed in another way: they are read again.
  void begin_again(const crdt::Leaves& leaves, storage::Batch& batch);

  // Reads are counted while this node coordinates the partition, under an epoch with this number; 0: none.
  void count_reads_in(uint64_t epoch) { counting_in_ = epoch; }
  void note_read() { ++reads_; }
  // The values that the conflict had when it may first have been read. Nothing: there is no conflict.
  std::optional<crdt::NamedContext> first_read(KeyView key, const crdt::RowName& place) const;

  // At recovery of a partition that a checkpoint has; `start`: of the process that wrote it.
  void restore(uint32_t start);
  // Looks at about `rows_max` further rows and entries, if the index is not whole. Returns how many; 0: it
  // is. `found` hears of each place that was not listed, such as a conflict that an exchange has brought.
  using Found = std::function<void(KeyView key, const crdt::RowName& place)>;
  size_t build(uint32_t start, size_t rows_max, storage::Batch& batch, const Found& found = {});
  bool whole() const { return step_ == Step::none; }

  struct Entry {
    Key key;
    crdt::RowName place;
  };
  struct Page {
    std::vector<Entry> entries;
    Bytes next;  // where the next page begins; empty: that was all
  };
  // Entries from a place on; empty: from the first.
  Page page(BytesView from, size_t entries_max) const;
  std::vector<crdt::RowName> places_of(KeyView key) const;

 private:
  enum class Step : uint8_t { rows, entries, none };

  // A set of keys by their hashes. It may also seem to have keys that were never added.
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
  size_t open_ = 0;         // entries, but for those of journals
  Step step_ = Step::none;  // an empty partition has no conflicts
  crdt::Leaves unread_;     // leaves whose rows have yet to be read
  Bytes cursor_;            // of the step
  uint32_t noted_ = 0;      // the start that the store has
  uint64_t counting_in_ = 0, reads_ = 0;
};

}  // namespace atolldb::region
