#pragma once
// Lets the data types read and write their rows in the store. One update's changes are buffered here, and are
// written in one batch with the update's log record. Until then, reads see the buffered changes.

#include <algorithm>
#include <map>
#include <optional>
#include <set>

#include "crdt/base/ids.h"
#include "crdt/replica/indexed_rows.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/changed_rows.h"
#include "crdt/types/registers/plain_rows.h"
#include "region/core/state/deadline_index.h"
#include "region/core/state/dump_snapshots.h"
#include "region/core/state/fence_index.h"
#include "region/core/state/kept_rows.h"
#include "region/core/state/old_baselines.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class StoreRows final : public crdt::IndexedRows {
 public:
  // When a damaged row is found, its partition is added to `damaged`.
  StoreRows(storage::Store& store, DeadlineIndex& deadlines, FenceIndex& fences, OldBaselines& old_baselines,
            std::set<PartitionId>& damaged)
      : store_(store),
        deadlines_(deadlines),
        fences_(fences),
        old_baselines_(old_baselines),
        damaged_(damaged) {}

  bool get(BytesView row_key, Bytes& row) override;
  void put(BytesView row_key, Bytes&& row, bool is_new) override;
  void erase(BytesView row_key) override;
  void walk(BytesView from, BytesView to, const std::function<bool(BytesView, BytesView)>& visit) override;
  void walk_back(BytesView from, BytesView to, const Visitor& visit) override;
  void skim(BytesView from, BytesView to, const Visitor& visit) override;
  void walk_summaries(BytesView from, BytesView to, const Visitor& visit) override;
  BytesView view_chunk(BytesView row_key, size_t& offset) override;
  // Works like walk(), but is limited by `steps`. Requires that nothing has changed since the last drain().
  void walk(BytesView from, BytesView to, const std::function<bool(BytesView, BytesView)>& visit,
            storage::Steps& steps, storage::Detail detail = storage::Detail::rows);
  // Returns whether the key with this prefix has any row.
  bool has_any(BytesView prefix);

  // Adds one row directly to `batch`. Requires that no change waits for drain().
  void write(crdt::PlainRow&& row, storage::Batch& batch);

  void note_deadline(BytesView prefix, uint64_t at_ms) override { deadlines_.note(prefix, at_ms); }
  void note_fences(BytesView prefix, uint32_t before_s, uint32_t after_s) override {
    fences_.note(prefix, before_s, after_s);
  }
  void note_old_baselines(BytesView row_key, uint64_t which) override { old_baselines_.note(row_key, which); }
  void note_late(size_t items) override { late_items_ += items; }
  uint64_t late_items() const { return late_items_; }

  // These count the changes since the process began. So many rows cost as much to remove as one key.
  static constexpr uint64_t kRowsOfRemoval = 16;
  uint64_t rows_written() const { return rows_written_; }
  uint64_t rows_erased() const { return rows_erased_; }

  DumpSnapshots& snapshots() { return snapshots_; }
  KeptRows& kept() { return kept_; }
  const KeptRows& kept() const { return kept_; }

  // Moves the buffered changes into `batch`.
  void drain(storage::Batch& batch);

 private:
  void met_damage(BytesView row_key);

  storage::Store& store_;
  DeadlineIndex& deadlines_;
  FenceIndex& fences_;
  OldBaselines& old_baselines_;
  crdt::ChangedRows pending_;
  uint64_t late_items_ = 0, rows_written_ = 0, rows_erased_ = 0;
  DumpSnapshots snapshots_{store_};
  std::set<PartitionId>& damaged_;
  KeptRows kept_{store_};
};

}  // namespace atolldb::region
