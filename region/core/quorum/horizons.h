#pragma once
// Finds out which baselines of deleted totals are no longer needed (rule 13 of docs/internals/data-model.md).
// An actor that has not seen the delete may yet issue an increment whose total contains the deleted amount. A
// round therefore asks every region what its actors have issued. Any update that they issue after the answer
// has seen all updates that the question named.
//
// The same round finds out which updates of given-up regions exist anywhere, so that replicas can retire the
// nodes of those regions (rule 30 of docs/internals/replication.md).
//
// Horizons has no timer of its own. Replicas that wait for a horizon ask repeatedly, and each question takes
// the round a step further.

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
  static constexpr Duration kPatience = Duration::seconds(60);  // A longer round is restarted.

  Horizons(const NodeState& node, Work& work, Partition& partition, const Quorum& quorum, const Epoch& epoch)
      : node_(node), work_(work), partition_(partition), quorum_(quorum), epoch_(epoch) {}

  // A replica of this region waits for a horizon. All replicas are notified when the round has ended.
  void advance();
  // Answers the question of another region's coordinator. Returns nothing if no answer is possible now.
  std::optional<Horizon> report(const crdt::DotSet& seen);
  void on_answer(RegionId region, const Horizon& answer);

 private:
  struct Round {
    Horizon found;
    std::map<RegionId, bool> answered;  // the other regions
    Instant began;
    std::vector<RegionId> regions;  // The round is void once the cluster has other regions than these.
    // Older programs fold other totals together, so a round must begin after their last fold (rule 40).
    bool lets_totals_fold = false;
  };

  uint64_t confirm_revision();
  // Returns the committed updates that every replica has acknowledged.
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
