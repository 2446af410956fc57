#pragma once
// The request ids that make a retried increment count only once (rule 14). Every replica of the region stores
// an id together with its increment, and keeps the id for 10 to 20 minutes, up to a million ids per node. The
// store has one meta entry for each id, ordered by the ids' timestamps, and the oldest ids are forgotten
// first. The ids of guarded writes are kept with their replies, in `receipts`. Owned by Partition.

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "crdt/causality/hlc.h"
#include "region/core/replica/receipts.h"
#include "region/request/request.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class RequestIds {
 public:
  // An id is kept at least this long. The time is monotonic, so that a wrong wall clock cannot expire ids.
  static constexpr Duration kKept = Duration::seconds(600);
  static constexpr uint64_t kCountMax = 1'000'000;  // per node

  // `node_count` counts the ids that are kept in all partitions of the node.
  RequestIds(storage::Store& store, PartitionId partition, uint64_t& node_count)
      : store_(store), partition_(partition), node_count_(node_count) {}

  static Bytes encode(const RequestId& id);
  // Returns the timestamp at which an encoded id was made, in milliseconds.
  static uint64_t made_ms(BytesView id);

  // Returns the dot under which the increment was counted.
  std::optional<Dot> find(BytesView id) const;
  uint64_t count() const { return count_; }
  // Ids up to this timestamp may have been forgotten, so nobody can tell whether their increments counted.
  uint64_t forgotten_ms() const { return forgotten_ms_; }

  // Adds the id to the batch that stores the increment. An id up to forgotten_ms() is skipped, because it
  // would never be erased.
  void remember(BytesView id, const Dot& dot, storage::Batch& batch);
  // Adds the entries that a sync has brought from another replica's walk().
  void adopt(const std::vector<std::pair<BytesView, BytesView>>& entries, storage::Batch& batch);

  // Forgets ids that are at least kKept old. `highest` is the partition's timestamp. Puts the erasures of at
  // most `count_max` ids into the batch, and returns their number. It is called once a second.
  uint64_t forget_old(Instant now, crdt::Hlc highest, size_t count_max, storage::Batch& batch);
  // Like forget_old(), but forgets the oldest ids regardless of their age.
  uint64_t forget_oldest(size_t count_max, storage::Batch& batch);
  // Records that other replicas have forgotten, or never knew, ids up to this timestamp.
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
  // Restores forgotten_ms() and count() from a checkpoint. The ids themselves are already in the store.
  void restore(uint64_t forgotten_ms, uint64_t count);

  // Visits the entries after `cursor` in order, for a complete sync, until `visit` returns false. The cursor
  // of an entry is its id, and an empty cursor starts at the first entry.
  using Visitor = std::function<bool(BytesView id, BytesView entry)>;
  void walk(BytesView cursor, const Visitor& visit) const;

  Receipts receipts;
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
  uint64_t erased_ms_ = 0;  // The ids up to this timestamp are erased. It is 0 after a restart.
  uint64_t due_ms_ = 0;     // The ids up to this timestamp are old enough to be forgotten.
  // The partition's timestamp at the time `noted_`. The ids up to it may be forgotten at `noted_` + kKept.
  uint64_t mark_ms_ = 0;
  Instant noted_{INT64_MIN / 2};
  bool adopted_ = false;  // A sync has brought ids, so a delta may bring an id that is stored already.
};

}  // namespace atolldb::region
