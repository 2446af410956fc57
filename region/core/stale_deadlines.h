#pragma once
// Erases the entries of the expiry index that no key needs any more, long before they are due (rule 112 of
// docs/internals/replication/caches.md). Deletes, evictions and changes of TTLs leave such entries. Each
// replica walks its own index. Upkeep owns this object.
//
// Invariant: a key keeps an entry at or before the time at which a removal next has to look at it.

#include <cstdint>
#include <optional>
#include <vector>

#include "region/core/replica/partition.h"

namespace atolldb::region {

class StaleDeadlines {
 public:
  StaleDeadlines(const NodeState& node, Journal& journal, HeldRows& held, const Partitions& partitions)
      : node_(node), journal_(journal), held_(held), partitions_(partitions) {}

  // Does the work that has been earned, and a little more. Returns whether earned work remains.
  bool step();

 private:
  bool awaits_rows(const std::vector<DeadlineIndex::Due>& entries);
  std::optional<uint64_t> time_needed(const DeadlineIndex::Due& entry);

  const NodeState& node_;
  Journal& journal_;
  HeldRows& held_;
  const Partitions& partitions_;
  Bytes cursor_;  // This is empty between two passes.
  size_t earned_ = 0;
  storage::LogPosition logged_;  // The log was durable up to here at the previous step.
  bool is_fetching_ = false;
  // The node had changed this many rows and entries when the latest pass began. A new process makes one pass.
  uint64_t changes_ = UINT64_MAX;
};

}  // namespace atolldb::region
