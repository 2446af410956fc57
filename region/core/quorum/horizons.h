#pragma once
// A deleted counter keeps a baseline, the amount that was deleted, because a node that has not seen the
// delete may still send a running total that includes this amount (docs/internals/data-model.md, rule 13). To
// find out when baselines can be dropped, a round asks every region which updates it has issued. The result
// is a *horizon*: every update issued after the answers has seen all updates that the question named.
//
// The same round finds out which updates of regions that were declared dead exist anywhere, so that replicas
// can stop waiting for further updates of those regions (rule 30 of docs/internals/replication.md). A
// horizon also ends the fences of deletes (rule 107).
//
// This class has no timer. Replicas that need a horizon keep asking, and each request advances the round.

#include <map>
#include <memory>
#include <optional>

#include "region/core/formats/message.h"
#include "region/core/quorum/term.h"

namespace atolldb::region {

class Horizons {
 public:
  static constexpr Duration kPatience = Duration::seconds(60);  // A round restarts after this time.

  explicit Horizons(Term& term) : term_(term) {}

  // Begins or continues a round for a replica of this region. All replicas are sent the resulting horizon.
  void advance();
  // Answers the question of another region's coordinator. Returns nothing if no answer is possible now.
  std::optional<Horizon> report(const crdt::DotSet& seen);
  void on_answer(RegionId region, const Horizon& answer);

 private:
  struct Round {
    Horizon found;
    std::map<RegionId, bool> answered;  // for each other region, whether it has answered
    Instant began;
    std::vector<RegionId> regions;  // The round restarts if the cluster's regions differ from these.
    // Set if the round began after the cluster had agreed on Feature::whole_totals. Only such a round allows
    // combining old running totals, because older versions combine them differently (rule 40).
    bool lets_totals_fold = false;
    bool began_with_all_nodes = false;  // No node was out of its ring when the round began.
  };

  uint64_t confirm_revision();
  // Returns the committed updates that every replica has acknowledged.
  crdt::DotSet seen_by_all() const;
  void begin();
  void finish();

  Term& term_;
  std::unique_ptr<Round> round_;
};

}  // namespace atolldb::region
