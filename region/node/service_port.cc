#include "region/node/service_port.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "region/core/formats/forms.h"

namespace atolldb::node {

namespace {
// Within this time after joining, a node has heard from all running nodes of other regions.
constexpr Duration kHearsAllWithin = Duration::seconds(3);

uint64_t process_name(uint32_t start, uint32_t random) {
  return random == 0 ? 0 : uint64_t{start} << 32 | random;
}
}  // namespace

// Returns this process's id, or 0 until the node has joined and all nodes are known to support pub/sub.
uint64_t ServicePort::process() const {
  const region::NodeState& state = node_.state();
  if (state.own.joining || !state.compatibility.has_agreed_on(region::Feature::pubsub)) return 0;
  return process_name(state.own.start, state.own.random);
}

std::string ServicePort::why_unavailable() const {
  const region::NodeState& state = node_.state();
  if (state.own.joining) return "this node is starting, and has not joined its region yet; use another node";
  std::string why = "pub/sub works once every node of all regions runs version 0.4 or later";
  for (const auto& [number, other] : state.peers.all())
    if (!has_feature(other, region::Feature::pubsub))
      return why + (other.heard_of() ? ": upgrade " : ": start ") + state.name_of(number);
  return why;
}

bool ServicePort::is_starting() const {
  const region::NodeState& state = node_.state();
  return state.own.joining || state.joined_at.ns == INT64_MIN ||
         state.now.monotonic - state.joined_at < kHearsAllWithin;
}

ServicePort::Peer ServicePort::describe(const region::Peer& peer) const {
  const uint64_t name = process_name(peer.start, peer.random);
  return {.node = peer.node,
          .process = name,
          .local = peer.local,
          .up = peer.up && !peer.joining && name != 0,
          .heard_process = peer.speaks,
          .reachable = peer.up,
          .keeps_users = has_feature(peer, region::Feature::cluster_users),
          .keeps_trail = has_feature(peer, region::Feature::audit_trail),
          .keeps_backups = has_feature(peer, region::Feature::cluster_backups),
          .region = node_.state().region_of(peer.node),
          .delay = peer.delay.round_trip(node_.state().now.monotonic),
          .distance = node_.state().peers.distance()};
}

std::vector<ServicePort::Peer> ServicePort::peers() const {
  std::vector<Peer> out;
  out.reserve(node_.state().peers.all().size());
  for (const auto& [number, other] : node_.state().peers.all()) out.push_back(describe(other));
  return out;
}

std::optional<ServicePort::Peer> ServicePort::peer(NodeNumber node) const {
  const region::Peer* found = node_.state().peers.find(node);
  return found == nullptr ? std::nullopt : std::optional(describe(*found));
}

void ServicePort::reply(const pubsub::Caller& to, region::Response&& response) {
  region::respond(node_.state(), node_.work(), {.client = to.client, .correlation = to.correlation},
                  std::move(response));
}

nlohmann::json pubsub_json(const pubsub::Broker& broker, Instant now) {
  const pubsub::Subscriptions& own = broker.subscriptions();
  const pubsub::Broker::Counted& counted = broker.counted();
  const bool has_lost = counted.dropped + counted.missed > 0;
  return {
      {"channels", own.topics()[pubsub::Kind::channel].size()},
      {"patterns", own.topics()[pubsub::Kind::pattern].size()},
      {"shard_channels", own.topics()[pubsub::Kind::shard].size()},
      {"subscriptions", own.count()},
      {"published", counted.published},
      {"delivered", own.counted.delivered},
      {"disconnected", own.counted.disconnected},
      {"dropped", counted.dropped},
      {"notified", counted.notified},
      {"notification_gaps", counted.event_gaps},
      {"missed", counted.missed},
      {"last_loss_ms", has_lost ? nlohmann::json((now - counted.last_loss).as_millis()) : nlohmann::json()}};
}

}  // namespace atolldb::node
