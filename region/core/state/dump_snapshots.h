#pragma once
// The snapshots from which a node's dumps read keys that take several pages (docs/internals/backup.md).
// The large reads of Redis clients use them, too (snapshot_reads.h). StoreRows owns them, and reports every
// change of a row.
//
// Dropping a snapshot is always safe: the key's next page then comes from a snapshot with another id, and the
// client reads the key again.

#include <cstdint>
#include <list>

#include "crdt/base/time.h"
#include "crdt/replica/pieces.h"

namespace atolldb::region {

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

  // Whether open() would drop the snapshot that has been unused for the longest time.
  bool is_full() const { return open_.size() == kSnapshotsMax; }
  // Replaces the reader's earlier snapshot of the key.
  Snapshot& open(const crdt::Replica& replica, KeyView key, KeyView reader, uint64_t id, Instant now);
  // Returns the reader's snapshot of the key with this prefix, or nullptr, and notes that it is in use.
  Snapshot* resume(BytesView prefix, KeyView reader, Instant now);
  void close(BytesView prefix, KeyView reader);
  void close_all_of(PartitionId partition);
  void expire(Instant now);

  // Every write of a row calls this first, so it costs nothing while no large key is being dumped.
  void before_change(BytesView row_key) {
    if (!open_.empty()) preserve(row_key);
  }

 private:
  void preserve(BytesView row_key);

  std::list<Snapshot> open_;  // The most recently read snapshot is last.
};

}  // namespace atolldb::region
