#pragma once
// Lists the keys that have fences, oldest first (rule 107 of docs/internals/replication/caches.md).
//
// Invariant: each fence row with fences has an entry at Rows::kKeyFenceTime, so those entries are in the
// order of their hashes. Each string row with fences has an entry at the time of its oldest fence. Further
// entries remain if rows are erased or replaced without a merge. FenceRemovals erases those.
//
// Meta keys: 'g' partition 2 | database 1 | seconds 4 | hash, database, length and key, as in row keys.

#include <map>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class FenceIndex {
 public:
  using Scope = std::pair<PartitionId, uint8_t>;  // a partition and a database
  struct Tally {
    uint64_t keys = 0, bytes = 0;   // The bytes estimate the rows that hold nothing but a fence.
    uint32_t first_s = UINT32_MAX;  // No entry is older.
  };
  struct Entry {
    Bytes name, prefix;
    uint32_t at_s = 0;
  };

  explicit FenceIndex(storage::Store& store) : store_(store) {}

  // Moves a key's entry with the next drain(). The time 0 stands for no entry.
  void note(BytesView prefix, uint32_t before_s, uint32_t after_s);
  void drain(storage::Batch& batch) {
    if (!noted_.empty()) write_noted(batch);
  }
  // Counts the partition's stored entries.
  void reload(PartitionId partition);

  // A scope is missing only if none of its rows has a fence.
  const std::map<Scope, Tally>& scopes() const { return scopes_; }
  Tally tally(PartitionId partition, uint8_t database) const;
  uint64_t bytes() const;                    // This is the size of all fences of the node.
  uint64_t added() const { return added_; }  // This counts the new entries since the process began.

  // Returns a name that lies before the entries of fence rows whose hashes are at least `hash`.
  static Bytes name_before(Scope scope, uint64_t hash);
  // Returns the entries behind the name `after`. If `after` is empty, the call also updates scopes().
  std::vector<Entry> read(Scope scope, BytesView after, size_t entries_max);

 private:
  void write_noted(storage::Batch& batch);
  void count(BytesView name);

  storage::Store& store_;
  std::map<Bytes, bool> noted_;  // The value says whether the entry shall exist.
  std::map<Scope, Tally> scopes_;
  uint64_t added_ = 0;
};

}  // namespace atolldb::region
