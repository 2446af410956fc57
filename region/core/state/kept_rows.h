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
#include "region/request/moved_data.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class KeptRows {
 public:
  struct Repair {
    KeptRepair stored;
    uint64_t since_ms = 0;  // This is the time of the repair's latest sign, or 0 until date_repairs().
  };
  using Repairs = std::map<RegionId, Repair>;

  explicit KeptRows(storage::Store& store) : store_(store) {}
  // Reads the state that the latest checkpoint has saved.
  Status restore();

  // Returns the unfinished repairs by their origins.
  const Repairs& repairs() const { return repairs_; }
  void note_repair(RegionId origin, uint64_t move_ms = 0);
  // `before` is the partition's version vector without the sync.
  void note_sync(RegionId origin, PartitionId partition, SyncPath path, const crdt::DotSet& before);
  // A partition that has lost rows has no copies of them, so it may no longer supersede the copies of others.
  void forget_clocks(PartitionId partition, storage::Batch& batch);
  void date_repairs(uint64_t now_ms);
  // Lets tidy() erase the repair's copies.
  void end_repair(RegionId origin);

  // While a key's hash is watched, save() keeps what the key loses. See also MovedKey::kAnyHash.
  void watch(PartitionId partition, uint64_t hash, RegionId origin) {
    watched_[{partition, hash}].insert(origin);
  }
  void unwatch_if(PartitionId partition, const std::function<bool(uint64_t hash)>& selects);
  bool is_watching() const { return !watched_.empty(); }

  // Adds the copies to `batch`. Requires: the store has all earlier changes, and none of `changes`.
  void save(const crdt::ChangedRows& changes, storage::Batch& batch);
  bool is_untidy() const { return has_news_ || !ended_.empty(); }
  // Stores the list of repairs, and erases some copies of the repairs that have ended.
  void tidy(storage::Batch& batch);

  struct Page {
    std::vector<crdt::Piece> pieces;  // The keys are in the order of a dump.
    Bytes next;                       // This cursor is empty on the last page.
  };
  // Returns a repair's copies as the pieces of a backup, without the values that have expired by `now_ms`.
  // A key is left out if all its kept values are superseded.
  Result<Page> read(const KeptRepair& repair, BytesView cursor, const SupersededCopies& superseded,
                    const Placement& placement, uint64_t now_ms) const;

 private:
  void save_for(KeptRepair& repair, const crdt::ChangedRows& changes, storage::Batch& batch);
  bool is_watched(BytesView row_key, RegionId origin) const;
  void save_repairs(storage::Batch& batch);

  storage::Store& store_;
  Repairs repairs_;
  std::vector<uint32_t> ended_;  // The copies with these numbers have yet to be erased.
  uint32_t last_number_ = 0;
  std::map<std::pair<PartitionId, uint64_t>, std::set<RegionId>> watched_;
  Bytes erased_until_;
  bool has_news_ = false;  // The stored list of repairs is outdated.
};

}  // namespace atolldb::region
