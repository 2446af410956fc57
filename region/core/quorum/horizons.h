#pragma once
// Finds out what no baseline of a deleted total is needed for any more (rule 13 of
// docs/internals/data-model.md). An actor that has not seen the delete may yet issue an add which contains
// what was deleted. So every region is asked what its actors have issued; what they issue after their answer
// has seen all that was asked about.
//
// The same round finds out which updates of given-up regions exist anywhere, so that replicas can retire the
// nodes of those regions (rule 30 of docs/internals/replication.md).
//
// Replicas that wait for one ask again and again, and each question takes the round a step further: Horizons
// has no timer of its own.

#include <map>
#include <memory>
#include <optional>

#include "region/core/formats/message.h"
#include "region/core/quorum/quorum.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Horizons {
 public:
  static constexpr Duration kPatience = Duration::seconds(60);  // with a round: what it waits for may be lost

  Horizons(const NodeState& node, Work& work, Partition& partition, const Quorum& quorum, const Epoch& epoch)
      : node_(node), work_(work), partition_(partition), quorum_(quorum), epoch_(epoch) {}

  // Somebody in this region waits for one. All are told once it is there.
  void advance();
  // Another region's coordinator asks. Nothing: that cannot be said now.
  std::optional<Horizon> report(const crdt::DotSet& seen);
  void on_answer(RegionId region, const Horizon& answer);

 private:
  struct Round {
    Horizon found;
    std::map<RegionId, bool> answered;  // the other regions
    Instant began;
    std::vector<RegionId> regions;  // the round is void once the cluster has other regions
    // Older programs fold other totals together, so a round must begin after their last fold (rule 40).
    bool lets_totals_fold = false;
  };

  uint64_t confirm_revision();
  // The committed updates that every replica has acknowledged.
  crdt::DotSet seen_by_all() const;
  void begin();
  void finish();

  const NodeState& node_;
  Work& work_;
  Partition& partition_;
  const Quorum& quorum_;
  const Epoch epoch_;
  std::unique_ptr<Round> round_;
};

}  // namespace atolldb::region
