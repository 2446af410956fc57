#pragma once
// The snapshots from which a node's dumps read keys or partitions that take several pages
// (docs/internals/backup.md). The large reads of Redis clients use them, too (snapshot_reads.h). StoreRows
// owns them, and reports every change of a row.
//
// Dropping a snapshot is always safe: the key's next page then comes from a snapshot with another id, and the
// client reads the key again. The next page of a partition is refused.

#include <cstdint>
#include <list>

#include "crdt/base/time.h"
#include "crdt/replica/pieces.h"
#include "storage/interface/store.h"

namespace atolldb::region {

// A partition as it was at one moment, for one reader that goes through it in order. The snapshot reads the
// current rows, and keeps the earlier version of each row that changes ahead of the reader. Those versions
// are *spilled* from memory to the store, where a number that no partition has replaces the partition in
// their keys. Requires: the cluster has placement by slots, so that such numbers exist.
class PartitionSnapshot final : public crdt::Rows {
 public:
  // No other open snapshot has the same `slot`. The replica's rows outlive the snapshot.
  PartitionSnapshot(const crdt::Replica& replica, storage::Store& store, uint8_t slot);

  // Judges expiry by the time of the snapshot.
  const crdt::Replica& data() const { return data_; }
  uint8_t slot() const { return slot_; }
  size_t preserved_bytes() const { return bytes_; }
  bool has_spilled() const { return has_spilled_; }
  // Whether a spilled row was unreadable, so that earlier reads may have been wrong.
  bool is_damaged() const { return is_damaged_; }

  // Gives up the keys with lower hashes. Returns false if keys with this hash were given up before.
  bool advance_to(uint64_t hash);
  // Must be called before any stored row changes.
  void preserve(BytesView row_key);
  // The caller commits `batch` at once.
  void spill(storage::Batch& batch);

  // Visits the current rows from <= key < to.
  using Walk = std::function<void(BytesView from, BytesView to, const Visitor& visit)>;
  // Works like walk(), but is limited by `steps`, which `current` uses, too.
  void walk_over(const Walk& current, BytesView from, BytesView to, const Visitor& visit,
                 storage::Steps& steps);

  bool get(BytesView row_key, Bytes& row) override;
  void put(BytesView, Bytes&&, bool) override { ensure(false, "a snapshot is only read"); }
  void erase(BytesView) override { ensure(false, "a snapshot is only read"); }
  void walk(BytesView from, BytesView to, const Visitor& visit) override;
  void walk_back(BytesView from, BytesView to, const Visitor& visit) override;
  void walk_live(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) override;

 private:
  Bytes spilled_key(BytesView row_key) const;
  std::optional<crdt::RowChange> read_spilled(BytesView row_key);
  Bytes read_spilled(BytesView from, BytesView to, size_t bytes_max, crdt::ChangedRows& out);

  crdt::Rows& current_;
  storage::Store& store_;
  const uint8_t slot_;
  Bytes from_;  // The snapshot covers the rows from here up to `end_`.
  const Bytes end_;
  crdt::ChangedRows earlier_;  // No row is both here and spilled.
  size_t bytes_ = 0;
  bool has_spilled_ = false, is_damaged_ = false;
  crdt::Replica data_;
};

class DumpSnapshots {
 public:
  static constexpr size_t kSnapshotsMax = 64, kPreservedBytesMax = 128U << 20;
  static constexpr Duration kKeptFor = Duration::seconds(60);  // since the latest page

  struct Snapshot {
    Snapshot(const crdt::Replica& replica, KeyView key) : rows(replica, key) {}

    crdt::KeySnapshot rows;
    Key reader;  // the routing key of the dump
    uint64_t id = 0;
    Instant read_at;
  };

  struct OfPartition {
    OfPartition(const crdt::Replica& replica, storage::Store& store, uint8_t slot)
        : rows(replica, store, slot) {}

    PartitionSnapshot rows;
    Key reader;  // the routing key of the dump, which also determines the partition
    uint64_t id = 0, pages = 0;
    Instant read_at;
  };

  explicit DumpSnapshots(storage::Store& store) : store_(store) {}

  // These three work like open(), resume() and close().
  OfPartition& open_partition(const crdt::Replica& replica, KeyView reader, uint64_t id, Instant now);
  OfPartition* resume_partition(KeyView reader, Instant now);
  void close_partition(KeyView reader);
  // Returns a batch that the caller commits at once. It spills the snapshots that have `bytes_min` in memory,
  // or erases what closed snapshots and earlier processes have spilled. Requires: placement by slots.
  storage::Batch spill(size_t bytes_min);

  // Whether open() would drop the snapshot that has been unused for the longest time.
  bool is_full() const { return open_.size() == kSnapshotsMax; }
  // Replaces the reader's earlier snapshot of the key.
  Snapshot& open(const crdt::Replica& replica, KeyView key, KeyView reader, uint64_t id, Instant now);
  // Returns the reader's snapshot of the key with this prefix, or nullptr, and notes that it is in use.
  Snapshot* resume(BytesView prefix, KeyView reader, Instant now);
  void close(BytesView prefix, KeyView reader);
  void close_all_of(PartitionId partition);
  void expire(Instant now);

  // Every write of a row calls this first, so it costs nothing while no snapshot is open.
  void before_change(BytesView row_key) {
    if (!open_.empty() || !partitions_.empty()) preserve(row_key);
  }

 private:
  void preserve(BytesView row_key);

  std::list<Snapshot> open_;           // The most recently read snapshot is last.
  std::list<OfPartition> partitions_;  // in the same order
  storage::Store& store_;
  bool may_have_spilled_ = true;
};

}  // namespace atolldb::region
