#include "region/node/return_gate.h"

#include <algorithm>

#include "crdt/base/canary.h"

namespace atolldb::node {

using region::HealthReason;

namespace {
constexpr Duration kListenFor = Duration::seconds(3);
// After a pause or a cut, the first heartbeats may have been queued, and describe the time before the outage.
constexpr Duration kHeartbeatsFreshAfter = Duration::seconds(1);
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
  outage_seen_ = now;
  why_closed_ = HealthReason::listening;
}

void ReturnGate::advance(Instant now, const Heard& heard, bool has_caught_up, Duration wait_max) {
  if (!returned_at_) returned_at_ = now;
  if (is_open()) return;
  const Duration waited = now - *returned_at_;
  why_closed_ = waited >= wait_max ? HealthReason::none : judge(waited, heard, has_caught_up);
}

HealthReason ReturnGate::judge(Duration waited, const Heard& heard, bool has_caught_up) const {
  const bool is_fresh = !outage_seen_ || waited >= kHeartbeatsFreshAfter || canary("queued_health_counts");
  if (heard.own_region_serves && is_fresh) return HealthReason::none;
  if (!heard.other_region_serves) {
    const bool has_listened = waited >= kListenFor || (heard.hears_all_regions && is_fresh);
    return has_listened && !canary("return_awaits_dead_region") ? HealthReason::none
                                                                : HealthReason::listening;
  }
  if (waited < hold_ && hold_ > kHoldMin) return HealthReason::unstable;
  if (!has_caught_up && !canary("region_returns_behind")) return HealthReason::region_behind;
  // A restarted node has forgotten the earlier outages, so it follows the nodes that remember them. It does
  // not report `unstable` itself, because two such nodes would wait for each other.
  return waited < hold_ || heard.own_region_waits ? HealthReason::listening : HealthReason::none;
}

}  // namespace atolldb::node
