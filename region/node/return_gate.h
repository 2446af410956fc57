#pragma once
// Decides when a node may report that it is ready after a start, a pause or the loss of its quorum (rule 109
// of docs/internals/replication.md). Applications may have written in another region meanwhile, so they must
// not come back before this region has those writes. Readiness owns the gate.
//
// A gate that opens without the writes of some region is *provisional*. It closes again if that region turns
// out to be serving, and becomes *confirmed* once the writes have arrived.
//
// Invariants:
// - Only an outage closes a confirmed gate. Lag and cuts between regions never do.
// - The gate stays closed for more than a few seconds only while the node's region hears a serving region, so
//   some region with a quorum is always ready.
// - A provisional gate closes only for a confirmed gate, so two regions never step back for each other.

#include <optional>

#include "crdt/base/time.h"
#include "region/request/health.h"

namespace atolldb::node {

class ReturnGate {
 public:
  // These facts come from the heartbeats of the peers. Nodes before format 17 never count as a serving
  // region.
  struct Heard {
    bool own_region_serves = false;        // The gate of another node of this region is open.
    bool own_region_is_confirmed = false;  // Such a gate is confirmed.
    bool own_region_is_behind = false;     // Another node of this region reports `region_behind`.
    bool own_region_is_unstable = false;   // Another node of this region reports `unstable`.
    bool other_region_serves = false;
    bool hears_all_regions = false;  // Every node of the other regions is up.
  };
  // The *missed writes* are those that other regions have accepted before the return (see since_return()).
  struct Progress {
    bool has_caught_up = false;  // The region has the missed writes that serving regions hold, and no lag.
    bool has_followed = false;   // The region has those writes, and a serving region is confirmed.
    bool is_complete = false;    // The region has those writes, and no other region needs to be waited for.
    bool is_far_behind = false;  // A confirmed region reports a backlog that includes missed writes.
    bool awaits_relay = false;   // A confirmed region has yet to pass on the writes of absent regions.
  };

  // A new node has had no outage, so it need not prove that it is stable.
  void note_first_start() {
    if (!outage_seen_) hold_ = {};
  }
  // Closes the gate. The node calls this for as long as the outage lasts.
  void note_outage(Instant now);
  // Opens, closes or confirms the gate. The node calls this while it has a quorum.
  void advance(Instant now, const Heard& heard, const Progress& progress);
  // Opens the gate until the next outage.
  void confirm();

  bool is_open() const { return why_closed_ == region::HealthReason::none; }
  bool is_confirmed() const { return is_confirmed_; }
  // Returns whether the gate has been open with all missed writes that a confirmed region had.
  bool has_followed() const { return has_followed_; }
  region::HealthReason why_closed() const { return why_closed_; }
  // Returns for how long the node has had a quorum since its outage.
  Duration since_return(Instant now) const { return now - returned_at_.value_or(now); }

 private:
  static constexpr Duration kHoldMin = Duration::seconds(2);

  bool must_step_back(Instant now, const Heard& heard, const Progress& progress);
  region::HealthReason judge(Instant now, const Heard& heard, bool has_caught_up, bool is_far_behind) const;
  bool has_fresh_heartbeats(Instant now) const;

  region::HealthReason why_closed_ = region::HealthReason::listening;
  bool is_confirmed_ = false;
  bool has_followed_ = false;
  bool has_joined_ = false;             // The node has found its own region serving, as in a rolling restart.
  std::optional<Instant> returned_at_;  // This is empty until the node has a quorum again.
  std::optional<Instant> outage_seen_;  // An outage of this process has last been noted at this time.
  std::optional<Instant> behind_since_;   // A confirmed region has had further missed writes since then.
  Instant serving_heard_{INT64_MIN / 2};  // Another region was last known to serve at this time.
  Duration hold_ = kHoldMin;              // While another region serves, a return takes at least this long.
};

}  // namespace atolldb::node
