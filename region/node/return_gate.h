#pragma once
// Decides when a node may report that it is ready after a start, a pause or the loss of its quorum (rule 109
// of docs/internals/replication.md). Applications may have written in another region meanwhile, so they must
// not come back before this region has those writes. Readiness owns the gate.
//
// Invariants:
// - Only an outage closes the gate. Lag and cuts between regions never do.
// - The gate stays closed for more than a few seconds only while the node hears a serving region, so some
//   region with a quorum is always ready.

#include <optional>

#include "crdt/base/time.h"
#include "region/request/health.h"

namespace atolldb::node {

class ReturnGate {
 public:
  // What the node hears from its peers. Nodes before format 17 never count as a serving region.
  struct Heard {
    bool own_region_serves = false;  // The gate of another node of this region is open.
    bool own_region_waits = false;   // Another node of this region reports HealthReason::unstable.
    bool other_region_serves = false;
    bool hears_all_regions = false;  // Every node of the other regions is up.
  };

  // A new node has had no outage, so it need not prove that it is stable.
  void note_first_start() {
    if (!outage_seen_) hold_ = {};
  }
  // Closes the gate. The node calls this for as long as the outage lasts.
  void note_outage(Instant now);
  // Opens the gate if the return is over. The node calls this while it has a quorum. `has_caught_up` refers
  // to the time since_return().
  void advance(Instant now, const Heard& heard, bool has_caught_up, Duration wait_max);
  void open() { why_closed_ = region::HealthReason::none; }

  bool is_open() const { return why_closed_ == region::HealthReason::none; }
  region::HealthReason why_closed() const { return why_closed_; }
  // Returns for how long the node has had a quorum since its outage.
  Duration since_return(Instant now) const { return now - returned_at_.value_or(now); }

 private:
  static constexpr Duration kHoldMin = Duration::seconds(2);

  region::HealthReason judge(Duration waited, const Heard& heard, bool has_caught_up) const;

  region::HealthReason why_closed_ = region::HealthReason::listening;
  std::optional<Instant> returned_at_;  // This is empty until the node has a quorum again.
  std::optional<Instant> outage_seen_;  // An outage of this process has last been noted at this time.
  Duration hold_ = kHoldMin;            // While another region serves, a return takes at least this long.
};

}  // namespace atolldb::node
