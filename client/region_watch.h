#pragma once
// Decides which region a client uses. The core reports what the nodes answer to its pings, and which nodes it
// cannot reach. The watch says which nodes to ping, and where calls may go. It does no I/O.
//
// A region is *left* when no node can be reached, when no reachable node serves and one is down or returning,
// or when a call has failed on all nodes while too many are unreachable for a quorum. The last rule acts
// sooner than the nodes' own reports, and also works with nodes before version 0.8, which report no health.
//
// A region is used again once a node serves with little lag, or has been recovering for its `return_wait`.
// Where nodes report no health, a read of a key has to succeed instead.
//
// The *current* region is the first one of the ranking that has not been left. If all have been left, it is
// the healthiest one that responds. Without failover, the watch only keeps the ranking.

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "client/failover.h"
#include "client/ranking.h"
#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/base/time.h"
#include "region/request/health.h"
#include "topology/topology.h"

namespace atolldb::client {

class RegionWatch {
 public:
  static constexpr Duration kProbeEvery = Duration::seconds(1);

  // Says what happens to calls that are free to choose their region.
  enum class Access : uint8_t {
    open,
    pending,    // Calls wait until the region's health or rank is known.
    weak_only,  // The region has no quorum, but its nodes can still serve weak calls.
    closed,
  };
  // Asks the core to read this key, because the region's nodes report no health.
  struct TrialRead {
    RegionId region{};
    Key key;
  };

  // `topology` outlives the watch, or its next adopt(). If `named` is empty, start_with() has to follow.
  RegionWatch(const topology::Topology& topology, const std::vector<RegionId>& named, bool fails_over);
  void adopt(Instant now, const topology::Topology& topology);
  void start_with(Instant now, const RoundTrips& round_trips);
  // Makes a client without failover measure round trips too.
  void begin_polls();

  // ---- inputs
  void note_health(Instant now, NodeNumber node, const std::optional<region::HealthReport>& health);
  void note_round_trip(Instant now, NodeNumber node, Duration round_trip);
  void note_unreachable(Instant now, NodeNumber node);
  // A call on `key` has found no node of the region that responds.
  void note_lost(Instant now, RegionId id, const Key& key);
  // A call on `key` needed a quorum, and the region has failed it.
  void note_failure(Instant now, RegionId id, const Key& key);
  void note_trial_read(Instant now, RegionId id, bool is_served);
  // Returns the nodes that are due for a ping.
  std::vector<NodeNumber> handle_tick(Instant now);

  // ---- outputs
  Instant next_deadline() const;
  // Returns whether the current region or an Access has changed since the last call.
  bool take_change() { return std::exchange(has_changed_, false); }
  std::vector<TrialRead> take_trial_reads() { return std::exchange(trial_reads_, {}); }
  std::vector<Move> take_moves() { return std::exchange(moves_, {}); }

  const std::vector<RegionId>& order() const { return ranking_.order(); }
  RegionId current() const { return current_; }
  Access access(RegionId id) const { return regions_[raw(id)].access; }
  bool has_left(RegionId id) const { return regions_[raw(id)].absence.has_value(); }
  bool has_weak_only_region() const { return has_weak_only_region_; }

 private:
  // The later a value comes, the better a region with such a node is as a last resort.
  enum class Sign : uint8_t { unknown, unreachable, down, returning, avoid, no_health, serving };
  struct RegionView {
    std::optional<MoveReason> absence;  // why the region has been left
    Access access = Access::open;
    bool takes_weak_calls = false;
    bool has_answered = false;
    bool has_recovered = false;  // since the last reported move
    bool has_trial_read = false;
    Key key;           // a key that the region has failed to serve
    Duration pause{};  // the shortest absence, which grows while the region comes and goes
    Instant earliest_return;
    Instant returned_at{INT64_MIN / 2};
    Instant recovering_since = Instant::never();
  };

  bool has_started() const { return poll_at_ != Instant::never(); }
  size_t count(RegionId id, Sign sign) const;
  Sign best_sign(RegionId id) const;
  void note_sign(Instant now, NodeNumber node, Sign sign);
  void review(Instant now, RegionId id);
  void leave(Instant now, RegionId id, MoveReason reason);
  void come_back(Instant now, RegionId id);
  void choose(Instant now);
  RegionId last_resort(Instant now) const;
  Access access_for(RegionId id) const;
  MoveReason reason_of_move() const;
  void report_move();
  size_t nodes_to_probe(RegionId id, bool is_preferred, bool is_poll) const;

  const topology::Topology* topology_;
  const bool fails_over_;
  Ranking ranking_;
  std::vector<Sign> signs_;  // by node number
  std::vector<RegionView> regions_;
  RegionId current_{}, reported_{};
  bool has_changed_ = false, has_weak_only_region_ = false;
  Instant probe_at_ = Instant::never(), poll_at_ = Instant::never();
  Instant last_resort_from_{INT64_MIN / 2};
  std::vector<TrialRead> trial_reads_;
  std::vector<Move> moves_;
};

}  // namespace atolldb::client
