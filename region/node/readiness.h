#pragma once
// Computes the node's health (rule 109 of docs/internals/replication.md), and publishes it in Host::health.
// Every health signal of the node repeats that result, and makes no judgement of its own. The engine owns
// this object.
//
// Invariants:
// - `down` outranks `returning`, which outranks `avoid`.
// - A node becomes ready only while all of its partitions are served. It stays ready during a short election,
//   because requests wait for that election at any node.
// - A fault that every node may have at once counts only while the node hears a healthier node.

#include <optional>
#include <string>

#include "region/core/node.h"
#include "region/node/quorum_survey.h"
#include "region/node/return_gate.h"
#include "region/node/users_port.h"
#include "wan/core/streams.h"

namespace atolldb::node {

class Readiness {
 public:
  Readiness(region::Node& node, const wan::Streams& streams, const UsersPort& users)
      : node_(node), streams_(streams), users_(users), survey_(node) {}

  // Updates the health ten times a second.
  void tick();
  // Updates the health now. `serves_all` says whether all partitions of the node are served, if the caller
  // has just found that out.
  void update(std::optional<bool> serves_all = std::nullopt);

  region::HealthReport report() const;
  // Returns whether the node is ready, or is kept from being ready only by its region's return.
  bool is_ready_with_any_lag() const { return is_ready_with_any_lag_; }
  // Returns the lag behind all other regions. The silence of a region counts as lag.
  std::optional<uint64_t> lag_behind_all_ms() const;
  bool is_leaving() const;
  // Returns a sentence for operators, or an empty string if the node is ready.
  std::string why_not_ready() const;

 private:
  // This summarizes the heartbeats of the peers.
  struct Others {
    ReturnGate::Heard heard;
    std::vector<RegionId> serving_regions;    // This does not include the node's own region.
    std::vector<RegionId> confirmed_regions;  // These serving regions are not provisional.
    std::vector<RegionId> up_regions;         // These regions have a node that is up.
    std::vector<RegionId> out_regions;    // These other regions have a node that is `down` or `returning`.
    std::vector<RegionId> mixed_regions;  // These other regions have running nodes before format 17.
    bool has_healthy_node = false;
  };

  Others survey_peers() const;
  bool has_paused();
  region::HealthReason why_down(const QuorumSurvey::Quorums& quorums, const Others& others);
  uint64_t advance_return(const Others& others);
  uint64_t returned_at_ms() const;
  std::vector<RegionId> regions_with_missed_writes() const;
  uint64_t absent_regions(const Others& others, const std::vector<RegionId>& missed) const;
  ReturnGate::Progress progress_of_return(const Others& others, const std::vector<RegionId>& missed,
                                          uint64_t absent) const;
  std::optional<uint64_t> lag_behind_ms(const std::vector<RegionId>& regions) const;
  Duration return_wait() const;
  region::HealthReason why_unfit() const;
  bool serves_partitions(std::optional<bool> serves_all);
  bool may_await_elections() const;
  void publish(const region::HealthSigns& health);

  region::Node& node_;
  const wan::Streams& streams_;
  const UsersPort& users_;
  QuorumSurvey survey_;
  ReturnGate gate_;
  // These regions were seen in an outage after this region had caught up, so applications have left them.
  std::vector<RegionId> failed_regions_;
  // These regions have been up while the gate was open, so a backlog of theirs would have closed the gate.
  std::vector<RegionId> heard_regions_;
  std::optional<Instant> updated_at_;
  Duration suspended_;  // This was Host::suspended_time() at the last update.
  // While the node is fit, all of its partitions were last served at this time.
  std::optional<Instant> served_at_;
  std::optional<Instant> lacks_some_since_, lacks_all_since_;  // See QuorumSurvey::Quorums.
  std::optional<uint64_t> lag_ms_;                             // See region::HealthReport.
  bool is_ready_with_any_lag_ = false;
};

}  // namespace atolldb::node
