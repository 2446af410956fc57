#pragma once
// Baselines of deleted totals, until nobody can need them (rule 13 of docs/internals/data-model.md). Horizons
// says when. Scrub finds those that are not noted here, because there was no room or the process is younger.

#include <map>
#include <optional>
#include <set>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/causality/dot_set.h"

namespace atolldb::region {

class OldBaselines {
 public:
  static constexpr size_t kMax = 200'000;  // rows, of all partitions

  struct One {
    Bytes row_key;
    uint64_t which = 0;  // see crdt::old_baselines()
  };

  void note(BytesView row_key, uint64_t which);
  size_t size() const { return size_; }
  std::vector<PartitionId> partitions() const;

  // All that is noted there has been deleted by updates of this clock. Does nothing while earlier ones wait.
  void gather(PartitionId partition, const crdt::DotSet& clock);
  // Whatever is issued from now on and `issued` lacks has seen all of `seen`. False: this replica's clock
  // lacks some of what was issued, and nothing may go.
  bool note_horizon(PartitionId partition, const crdt::DotSet& seen, const crdt::DotSet& issued,
                    const crdt::DotSet& clock);
  // The next ones that may go.
  std::vector<One> take(PartitionId partition, size_t rows_max);
  // Returns a partition with baselines for which there was no room, once half of the room is free. The caller
  // has to note the partition's baselines again. Those that still wait for a horizon are forgotten here, so
  // that they do not take up room twice.
  std::optional<PartitionId> take_overflowed();

 private:
  struct OfPartition {
    std::vector<One> noted, gathered, free;
    crdt::DotSet seen;  // what had deleted those that were gathered
  };

  std::map<PartitionId, OfPartition> partitions_;
  std::set<PartitionId> overflowed_;
  size_t size_ = 0;
};

}  // namespace atolldb::region
