#pragma once
// Keys by the time at which something of them expires, so that removals find what is due without a walk over
// the rows. A key has an entry at its first deadline or before it; one that stands for nothing any more goes
// when its time has come.
//
// Meta keys: 'd' partition 2 | milliseconds 8 | hash, database, length and key, as in row keys → nothing.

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

 private:
  storage::Store& store_;
  std::vector<Bytes> noted_;
  uint64_t demand_ = 0;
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
