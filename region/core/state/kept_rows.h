#pragma once
// Keeps copies of the rows that a repair between regions removes from moved keys (rule 117 of
// docs/internals/replication/moves.md, "Repairs"). If the origin is destroyed before the moves' additions
// have arrived, these copies are all that remains of the moved data.
//
// The copies are meta entries of one node, and belong to no replica. They need no log records, because a
// replay of the merges makes them again.

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/placement.h"
#include "crdt/deltas/piece.h"
#include "crdt/rows/changed_rows.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class KeptRows {
 public:
  // Maps each region whose repair is unfinished to the time of its latest sign, or to 0 until date_repairs().
  using Repairs = std::map<RegionId, uint64_t>;

  explicit KeptRows(storage::Store& store) : store_(store) {}
  // Reads the state that the latest checkpoint has saved.
  void restore();

  const Repairs& repairs() const { return repairs_; }
  void note_repair(RegionId origin) { has_news_ |= repairs_.insert_or_assign(origin, 0).second; }
  void date_repairs(uint64_t now_ms);
  // The copies are erased once all repairs have ended.
  void end_repair(RegionId origin) { has_news_ |= repairs_.erase(origin) > 0; }

  // While a key's hash is watched, save() keeps what the key loses. See also MovedKey::kAnyHash.
  void watch(PartitionId partition, uint64_t hash) { watched_.emplace(partition, hash); }
  void unwatch_if(PartitionId partition, const std::function<bool(uint64_t hash)>& selects);
  bool is_watching() const { return !watched_.empty(); }

  // Adds the copies to `batch`. Requires: the store has all earlier changes, and none of `changes`.
  void save(const crdt::ChangedRows& changes, storage::Batch& batch);
  bool has_rows() const { return has_rows_; }
  // Stores the list of repairs, and erases some of the copies that no repair needs.
  void tidy(storage::Batch& batch);

  struct Page {
    std::vector<crdt::Piece> pieces;  // The keys are in the order of a dump.
    Bytes next;                       // This cursor is empty on the last page.
  };
  // Returns the copies as the pieces of a backup, without the values that have expired by `now_ms`.
  Result<Page> read(BytesView cursor, const Placement& placement, uint64_t now_ms) const;

 private:
  bool is_watched(BytesView row_key) const;
  void save_repairs(storage::Batch& batch);

  storage::Store& store_;
  Repairs repairs_;
  std::set<std::pair<PartitionId, uint64_t>> watched_;
  Bytes erased_until_, erased_place_;  // tidy() has come to this entry, which belongs to this key.
  bool has_rows_ = false;
  bool has_news_ = false;  // The stored list of repairs is outdated.
};

}  // namespace atolldb::region
