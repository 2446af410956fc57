#pragma once
// Keeps the fences of a cache within half of its size while no horizon passes them (rule 107 of
// docs/internals/replication/caches.md). A coordinator then replaces the fences of a range of keys by one
// fence, which erases that whole range. Upkeep owns this object.

#include <functional>
#include <map>
#include <set>

#include "region/core/coordinator/coordinator.h"
#include "region/core/replica/partition.h"

namespace atolldb::region {

// Returns whether the fences of a cache take more than half of the partition's share.
bool has_too_many_fences(const NodeState& node, FenceIndex::Scope scope);

class FenceBounds {
 public:
  using Wake = std::function<void(Partition&)>;

  FenceBounds(const NodeState& node, Journal& journal, HeldRows& held, const Partitions& partitions)
      : node_(node), journal_(journal), held_(held), partitions_(partitions) {}

  // Takes a bounded step, and calls `wake` for the partitions that it has changed. Returns whether more work
  // is due at once.
  bool step(const Wake& wake);

 private:
  using Scope = FenceIndex::Scope;
  struct Progress {
    Bytes cursor;  // The index entries take turns, and the next entry lies behind this name.
    Instant over_since = Instant::never();
  };

  void survey();
  bool needs_range(Scope scope, Progress& progress) const;
  uint8_t shift_of_ranges(const crdt::Replica& data) const;
  bool visit_next_entry(Scope scope, const Wake& wake);

  const NodeState& node_;
  Journal& journal_;
  HeldRows& held_;
  const Partitions& partitions_;
  std::map<Scope, Progress> progress_;
  std::set<Scope> due_;
  Scope last_{};
  Instant next_survey_{INT64_MIN};
};

}  // namespace atolldb::region
