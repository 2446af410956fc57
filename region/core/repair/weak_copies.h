#pragma once
// Keeps the log records that a replica with uncommitted weak writes must hand off if it leaves the ring
// (rule 41). The bounded log may drop any record before the last checkpoint, so each checkpoint stores copies
// of these records. Copying is not logged, because the log still has the originals. Owned by Hints.
//
// Meta keys: 'l', partition, log position → the update's record.

#include <map>
#include <optional>
#include <vector>

#include "region/core/replica/held_partitions.h"

namespace atolldb::region {

class WeakCopies {
 public:
  using Updates = std::map<storage::LogPosition, Dot>;
  using Changes = std::vector<storage::Batch::Change>;

  WeakCopies(const NodeState& node, storage::Store& store) : node_(node), store_(store) {}

  // Builds the index after recovery.
  void load();
  // Returns the position of the oldest copied record, or else the log's end.
  storage::LogPosition oldest() const;

  // The caller of these two must store `meta`. Copying stops when `bytes_left` has reached 0.
  void copy(const Partition& partition, storage::LogPosition before, size_t& bytes_left, Changes& meta);
  void drop_unneeded(const Partitions& partitions, Changes& meta);

  // Returns this node's uncommitted updates, and the uncommitted updates that they may depend on.
  Updates list(const Partition& partition) const;
  // Returns the record of a listed update, unless the record is damaged.
  std::optional<Bytes> read(const Partition& partition, const Updates::value_type& update) const;

 private:
  Updates list_logged(const Partition& partition, storage::LogRange range) const;

  const NodeState& node_;
  storage::Store& store_;
  std::map<PartitionId, Updates> copies_;
  std::map<PartitionId, storage::LogPosition> copied_before_;
};

}  // namespace atolldb::region
