#pragma once
// A partition's record of increments that were named by their clients (rule 14): committed with the increment
// on every replica of the region, kept for ten minutes, and at most a million a node. The store has one meta
// entry for each id, in the order of the stamps that the ids were made at, which is the order in which they
// are forgotten. Owned by Partition.

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "crdt/causality/hlc.h"
#include "region/request/request.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class RequestIds {
 public:
  // Of this process's time: no wall clock decides what is forgotten.
  static constexpr Duration kKept = Duration::seconds(600);
  static constexpr uint64_t kCountMax = 1'000'000;  // of a node

  // `node_count`: the ids that are kept in all partitions of the node.
  RequestIds(storage::Store& store, PartitionId partition, uint64_t& node_count)
      : store_(store), partition_(partition), node_count_(node_count) {}

  static Bytes encode(const RequestId& id);
  // The stamp that an encoded id was made at, in milliseconds.
  static uint64_t made_ms(BytesView id);

  // The dot under which the increment was counted.
  std::optional<Dot> find(BytesView id) const;
  uint64_t count() const { return count_; }
  // Ids that were made up to this stamp may have been forgotten: nobody can tell whether their increments
  // were counted.
  uint64_t forgotten_ms() const { return forgotten_ms_; }

  // Adds the entry to the batch that commits the increment, unless ids of its age are forgotten already: it
  // would never be forgotten again.
  void remember(BytesView id, const Dot& dot, storage::Batch& batch);
  // Entries as walk() gave them at another replica, which an exchange has brought.
  void adopt(const std::vector<std::pair<BytesView, BytesView>>& entries, storage::Batch& batch);

  // Forgets ids kKept after they were made; `highest` is the partition's stamp. Puts the erasures of at most
  // `count_max` ids into the batch, and returns how many these are. Asked once a second.
  uint64_t forget_old(Instant now, crdt::Hlc highest, size_t count_max, storage::Batch& batch);
  // The same for the oldest ids, however young they are.
  uint64_t forget_oldest(size_t count_max, storage::Batch& batch);
  // Others have forgotten, or never knew, ids that were made up to this stamp.
  void note_forgotten(uint64_t up_to_ms) {
    forgotten_ms_ = std::max(forgotten_ms_, up_to_ms);
    has_changed = true;
  }
  // Returns the number of the epoch that was promised when this replica had recovered from an empty or
  // outdated disk. The replica may lack the ids of that epoch and of earlier ones (rule 16).
  uint64_t lost_epoch() const { return lost_epoch_; }
  void note_regained(uint64_t lost_epoch, uint64_t forgotten_ms) {
    lost_epoch_ = lost_epoch;
    note_forgotten(forgotten_ms);
  }
  // What a checkpoint says of the entries in the store.
  void restore(uint64_t forgotten_ms, uint64_t count);

  // For a complete exchange: entries behind a cursor (empty: all), in order, until `visit` answers false; the
  // cursor of an entry is its id.
  using Visitor = std::function<bool(BytesView id, BytesView entry)>;
  void walk(BytesView cursor, const Visitor& visit) const;

  bool has_changed = false;  // The next checkpoint has something new to save.

 private:
  Bytes key(BytesView id) const;
  void put(BytesView id, const Dot& dot, storage::Batch& batch) const;
  uint64_t forget(uint64_t up_to_ms, size_t count_max, storage::Batch& batch);
  void add_to_count(int64_t more);

  storage::Store& store_;
  const PartitionId partition_;
  uint64_t& node_count_;
  uint64_t count_ = 0;
  uint64_t lost_epoch_ = 0;
  uint64_t forgotten_ms_ = 0;
  uint64_t erased_ms_ = 0;  // the store has no id that was made up to this stamp; 0 after a start
  uint64_t due_ms_ = 0;     // ids that were made up to this stamp are old enough to be forgotten
  // The partition's stamp at an instant: kKept later, ids that were made up to it are due.
  uint64_t mark_ms_ = 0;
  Instant noted_{INT64_MIN / 2};
  bool adopted_ = false;  // an exchange has brought ids: a delta may bring the same ones
};

}  // namespace atolldb::region
