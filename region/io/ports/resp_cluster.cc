// Lets the clients of the cluster port move to other nodes before this node closes their connections. Client
// libraries follow MOVED at once, but they pause or fail when a connection closes or is refused.

#include "region/io/ports/resp_server.h"

namespace atolldb::region {

namespace {
// The clients are taken to have moved when they have sent no command with a key for this long.
constexpr Duration kClusterClientsQuiet = Duration::millis(1500);
constexpr Duration kRedirectingMax = Duration::seconds(5);
}  // namespace

bool RespServer::redirect_cluster_clients(Instant now) {
  if (!has_had_cluster_clients_) return false;
  const resp::Routed& routed = node_.statistics->routed;
  if (!redirecting_) redirecting_ = {now, now, now, routed};
  if (std::exchange(redirecting_->routed, routed) != routed) redirecting_->heard = now;
  if (node_.slot_map->is_withdrawn && now - redirecting_->looked >= kPipelineGapMax) {
    redirecting_->looked = now;
    for (const auto& peer : peers_) {
      if (!peer || !peer->connection.is_waiting()) continue;
      peer->connection.redirect_wait();
      took(*peer);
    }
  }
  return node_.slot_map->members.size() > 1 && now - redirecting_->heard < kClusterClientsQuiet &&
         now - redirecting_->began < kRedirectingMax;
}

}  // namespace atolldb::region
