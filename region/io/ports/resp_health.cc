// Lets the connections follow the node's health (rule 109 of docs/internals/replication.md). A load balancer
// reacts to a failed health check only for new connections, so the node closes those that should move.

#include "region/io/ports/resp_server.h"

namespace atolldb::region {

namespace {
constexpr Duration kDismissAfterDown = Duration::seconds(5), kAwaitHealthAtMost = Duration::seconds(1);
}  // namespace

// A restarted node needs a moment to hear that its region serves. New connections wait in the listener's
// queue meanwhile, because a failed health check would move their application to another region.
bool RespServer::awaits_health() const {
  return is_starting_ && node_.health().reason == HealthReason::listening;
}

// A client that connects during a return has chosen this node despite its health, and so may stay.
void RespServer::follow_health(Instant now) {
  const HealthSigns health = node_.health();
  if (is_starting_) {
    if (!first_tick_) first_tick_ = now;
    is_starting_ = now - *first_tick_ < kAwaitHealthAtMost;
    if (!accepting_ && !awaits_health()) watch_listener();
  }
  if (health.is_ready() || (in_service_at_ && !health.is_out())) in_service_at_ = now;
  if (health.state != HealthState::down) {
    dismiss_at_.reset();
  } else if (!dismiss_at_) {
    dismiss_at_ = now + kDismissAfterDown;
  } else if (now >= *dismiss_at_) {
    dismiss_at_ = Instant::never();
    dismiss_clients(now);
  }
  const bool has_old_data =
      health.reason == HealthReason::region_behind || health.reason == HealthReason::unstable;
  if (has_old_data && in_service_at_) dismiss_clients(*std::exchange(in_service_at_, std::nullopt));
}

void RespServer::dismiss_clients(Instant connected_until) {
  for (const auto& peer : peers_) {
    if (peer == nullptr || !peer->is_open()) continue;
    const resp::Session& session = peer->connection.session();
    if (session.since > connected_until || !follows_health(session, node_)) continue;
    peer->connection.stop();
    took(*peer);
  }
}

}  // namespace atolldb::region
