#pragma once
// The order in which a client prefers the regions. The regions that the program has named come first, and the
// others follow by their measured round trips. A region's first measurement changes the order at once. Any
// other change needs three polls in a row that agree on it, so that noise moves no client.

#include <cstdint>
#include <optional>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "topology/topology.h"

namespace atolldb::client {

// The index is the RegionId. A region that has not answered has no value.
using RoundTrips = std::vector<std::optional<Duration>>;

// Sorts the regions by their round trips, and puts regions without one last. Differences within a quarter and
// a millisecond are noise, and so are all differences between regions that share a host. Such regions keep
// the topology's order, so that every client chooses the same one.
std::vector<RegionId> by_round_trips(const topology::Topology& topology, const RoundTrips& round_trips);

class Ranking {
 public:
  // The client waits this long for the answers of farther regions before it ranks the nearer ones.
  static constexpr Duration kStragglers = Duration::millis(500);

  // `topology` outlives the ranking, or its next adopt().
  Ranking(const topology::Topology& topology, std::vector<RegionId> named);
  void adopt(const topology::Topology& topology);

  // Takes the round trips that were measured when the client was opened.
  void start_with(const RoundTrips& round_trips);
  // Keeps the first region first from now on.
  void pin_first();
  void record(Instant now, RegionId region, Duration round_trip);
  void end_poll();
  void handle_tick(Instant now);
  Instant next_deadline() const { return rank_at_; }

  // Lists every region of the topology, including those that have left.
  const std::vector<RegionId>& order() const { return order_; }
  // Returns false while the region's place awaits the first measurements.
  bool is_placed(RegionId region) const;

 private:
  std::vector<RegionId> measured_order() const;
  bool is_named(RegionId region) const;
  void rank();

  const topology::Topology* topology_;
  std::vector<RegionId> named_, order_;
  RoundTrips known_;  // from the last poll in which each region has answered
  RoundTrips poll_;   // the shortest ones of the present poll
  bool has_ranked_ = false;
  Instant rank_at_ = Instant::never();
  std::vector<RegionId> proposed_;  // The last `agreeing_polls_` polls have found this order.
  uint32_t agreeing_polls_ = 0;
};

}  // namespace atolldb::client
