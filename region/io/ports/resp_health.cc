// Closes connections that should move to another region (rule 109 of docs/internals/replication.md). A load
// balancer reacts to a failed health check only for new connections, and keeps the established ones.

#include "region/io/ports/resp_server.h"

namespace atolldb::region {

namespace {
constexpr Duration kDismissAfterDown = Duration::seconds(5);
}  // namespace

// A client that connects during a return has chosen this node despite its health, and so may stay. A
// provisional node is still returning in that sense, so a cut just after its start closes no connection.
void RespServer::follow_health(Instant now) {
  const HealthSigns health = node_.health();
  if (!health.is_provisional && (health.is_ready() || (in_service_at_ && !health.is_out())))
    in_service_at_ = now;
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
