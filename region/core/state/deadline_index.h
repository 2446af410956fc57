#pragma once
// Keys by the time at which something of them expires, so that removals find what is due without a walk over
// the rows. A key has an entry at its first deadline or before it; StaleDeadlines erases the entries that
// stand for nothing any more.
//
// Meta keys: 'd' partition 2 | milliseconds 8 | hash, database, length and key, as in row keys → nothing.

#include <functional>
#include <map>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/causality/hlc.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class DeadlineIndex {
 public:
  explicit DeadlineIndex(storage::Store& store) : store_(store) {}

  // The next drain() writes it. `prefix`: of the key's rows.
  void note(BytesView prefix, uint64_t at_ms);
  void drain(storage::Batch& batch);

  // Reads the partition's first entry from the store again, and returns whether there is one.
  bool reload(PartitionId partition);
  // A time at or before that of the partition's first entry, or crdt::kNever if it has none.
  uint64_t first_of(PartitionId partition) const;

  // Counts the keys and items with TTLs that were written, in units of one key's removal (CleanupPace).
  void add_demand(PartitionId partition);
  uint64_t demand() const { return demand_; }
  uint64_t demand_of(PartitionId id) const { return raw(id) < demands_.size() ? demands_[raw(id)] : 0; }

  bool empty() const { return first_.empty(); }

  struct Due {
    Bytes name;  // of the entry
    Bytes prefix;
    uint64_t at_ms = 0;
  };
  static Bytes name_of(BytesView prefix, uint64_t at_ms);
  // Returns the entries behind the name `after`, which may be empty. It does not affect due().
  std::vector<Due> behind(PartitionId partition, BytesView after, size_t entries_max) const;
  // The first entries up to that time, at most so many. Without any, first_of() is exact afterwards.
  std::vector<Due> due(PartitionId partition, uint64_t up_to_ms, size_t entries_max);
  // Makes due() return this entry and the later ones again. The caller has not erased them.
  void put_back(const Due& entry);
  // How many there are up to that time, counted up to `entries_max`.
  size_t count_due(PartitionId partition, uint64_t up_to_ms, size_t entries_max) const;
  // Visits the prefixes of the entries between both times, inclusive, until the visitor returns false.
  void walk(PartitionId partition, uint64_t from_ms, uint64_t up_to_ms,
            const std::function<bool(Bytes&& prefix)>& visit) const;

  // -- The search for stale entries (rule 112)

  // A key has lost its string row, so it may have left an entry.
  void note_erased_key() { ++erased_keys_; }
  // A removal has erased the due entry of a key that is gone.
  void note_finished_entry() { --erased_keys_; }
  uint64_t added() const { return added_; }
  // Returns how many looks at entries the erased keys and the new entries have earned since the last call.
  size_t take_earned_looks();
  bool has(BytesView prefix, uint64_t at_ms) const;
  // Returns the entries of all partitions from `cursor` on, without those before their partition's
  // `first_ms`. It takes at most `steps` steps, and adds them to `work`. The cursor is empty at the beginning
  // and the end.
  std::vector<Due> scan(Bytes& cursor, size_t steps, const std::function<uint64_t(PartitionId)>& first_ms,
                        size_t& work) const;

 private:
  storage::Store& store_;
  std::vector<Bytes> noted_;
  uint64_t demand_ = 0, added_ = 0, rewarded_ = 0;
  int64_t erased_keys_ = 0;
  std::vector<uint64_t> demands_;  // by partition
  // At or before a partition's first entry. Walks begin there, and not at the names of all that has been
  // removed.
  struct First {
    uint64_t at_ms = 0;
    Bytes name;
  };
  std::map<PartitionId, First> first_;
};

}  // namespace atolldb::region
