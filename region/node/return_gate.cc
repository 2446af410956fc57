#include "region/node/return_gate.h"

#include <algorithm>

#include "crdt/base/canary.h"

namespace atolldb::node {

using region::HealthReason;

namespace {
constexpr Duration kListenFor = Duration::seconds(3);
// A serving region may be unready for a moment, as during an election.
constexpr Duration kServingRegionGoneAfter = Duration::seconds(2);
// After a pause or a cut, the first heartbeats may have been queued, and describe the time before the outage.
constexpr Duration kHeartbeatsFreshAfter = Duration::seconds(1);
// An empty relay ends within this time, and so does the small backlog of a short cut.
constexpr Duration kStepBackAfter = Duration::seconds(4);
constexpr Duration kHoldMax = Duration::seconds(30), kOutageRepeatsWithin = Duration::seconds(60);
}  // namespace

void ReturnGate::note_outage(Instant now) {
  // A process that waits for its first quorum is still starting.
  if (!returned_at_ && !outage_seen_) return;
  if (returned_at_) {
    const bool repeats =
        outage_seen_ && now - *outage_seen_ < kOutageRepeatsWithin && !canary("flapping_region_returns");
    hold_ = repeats ? std::min(hold_ * 2, kHoldMax) : kHoldMin;
  }
  returned_at_.reset();
  behind_since_.reset();
  has_followed_ = has_joined_ = false;
  outage_seen_ = now;
  why_closed_ = HealthReason::listening;
  is_confirmed_ = false;
}

void ReturnGate::confirm() {
  why_closed_ = HealthReason::none;
  is_confirmed_ = true;
}

void ReturnGate::advance(Instant now, const Heard& heard, const Progress& progress) {
  if (!returned_at_) returned_at_ = now;
  if (heard.other_region_serves) serving_heard_ = now;
  if (is_confirmed_) return;
  if (heard.own_region_is_confirmed && has_fresh_heartbeats(now)) return confirm();
  if (why_closed_ == HealthReason::listening && heard.own_region_serves && !outage_seen_) has_joined_ = true;
  const bool is_far_behind = must_step_back(now, heard, progress);
  if (!is_open())
    why_closed_ = judge(now, heard, progress.has_caught_up, is_far_behind);
  else if (is_far_behind && !canary("provisional_gate_stays_open"))
    why_closed_ = HealthReason::region_behind;
  else if (heard.own_region_is_behind && !heard.other_region_serves)
    why_closed_ = HealthReason::listening;  // Another node of this region hears more than this node.
  has_followed_ = is_open() && (has_followed_ || progress.has_followed);
  if (is_open() && progress.is_complete) confirm();
}

// A move interrupts the applications, so a region that has already caught up once tolerates a short backlog.
bool ReturnGate::must_step_back(Instant now, const Heard& heard, const Progress& progress) {
  if (!progress.is_far_behind && (!progress.awaits_relay || canary("slow_relay_is_ignored"))) {
    behind_since_.reset();
    return false;
  }
  if (!behind_since_) behind_since_ = now;
  const bool is_patient = (has_followed_ || has_joined_) && !heard.own_region_is_behind;
  return (progress.is_far_behind && !is_patient) || now - *behind_since_ >= kStepBackAfter;
}

bool ReturnGate::has_fresh_heartbeats(Instant now) const {
  return !outage_seen_ || since_return(now) >= kHeartbeatsFreshAfter || canary("queued_health_counts");
}

HealthReason ReturnGate::judge(Instant now, const Heard& heard, bool has_caught_up,
                               bool is_far_behind) const {
  const Duration waited = since_return(now);
  const bool is_fresh = has_fresh_heartbeats(now);
  if (heard.own_region_serves && !is_fresh) return HealthReason::listening;
  if (heard.own_region_serves && !is_far_behind && !heard.own_region_is_behind) return HealthReason::none;
  if (!heard.other_region_serves) {
    const bool has_listened = (waited >= kListenFor || (heard.hears_all_regions && is_fresh)) &&
                              now - serving_heard_ >= kServingRegionGoneAfter;
    const bool peer_hears_more =
        (heard.own_region_is_behind || heard.own_region_is_unstable) && !canary("deaf_node_opens_gate");
    return has_listened && !peer_hears_more && !canary("return_awaits_dead_region") ? HealthReason::none
                                                                                    : HealthReason::listening;
  }
  if (waited < hold_ && hold_ > kHoldMin) return HealthReason::unstable;
  if (!has_caught_up && !canary("region_returns_behind")) return HealthReason::region_behind;
  // A restarted node has forgotten the earlier outages, so it follows the nodes that remember them. It does
  // not report `unstable` itself, because two such nodes would wait for each other.
  return waited < hold_ || heard.own_region_is_unstable ? HealthReason::listening : HealthReason::none;
}

}  // namespace atolldb::node
