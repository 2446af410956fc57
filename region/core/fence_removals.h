#pragma once
// Removes the string fences of version 0.7, by ordinary updates of their coordinator (crdt/rows/fences.h).
// After each horizon, a *pass* goes through the old entries of the FenceIndex. Only an upgrade from that
// version needs this class. Upkeep owns this object.

#include <functional>
#include <map>

#include "region/core/coordinator/coordinator.h"
#include "region/core/replica/partition.h"

namespace atolldb::region {

class FenceRemovals {
 public:
  FenceRemovals(const NodeState& node, Work& work, Journal& journal, HeldRows& held,
                const Partitions& partitions)
      : node_(node), work_(work), journal_(journal), held_(held), partitions_(partitions) {}

  // Takes a bounded step, and calls `wake` for the partitions that it has visited. Returns whether a pass is
  // still under way.
  bool step(const std::function<void(Partition&)>& wake);

 private:
  using Scope = FenceIndex::Scope;
  struct Schedule {
    Instant next{INT64_MIN};
    Instant began{INT64_MIN};  // the start of the latest pass
  };

  Coordinator* remover_of(Partition& partition) const;
  bool has_age(uint32_t at_s, uint64_t age_s) const;
  bool is_due(Scope scope, uint32_t at_s, bool removes) const;
  bool exceeds(Scope scope, uint64_t percent_of_share) const;
  bool must_make_room(Scope scope, uint32_t at_s) const;
  void begin_passes();
  bool continue_pass(Scope scope, Bytes& cursor, size_t& keys_left);

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  HeldRows& held_;
  const Partitions& partitions_;
  std::map<Scope, Schedule> schedules_;
  std::map<Scope, Bytes> passes_;  // Each pass has visited the entries up to this name.
  Scope last_{};
  Instant next_survey_{INT64_MIN};
  uint64_t added_ = 0, bytes_ = 0;  // FenceIndex::added() at the latest step, and the size of all fences
};

}  // namespace atolldb::region
