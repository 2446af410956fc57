#include "region/node/suspicions.h"

#include <cmath>
#include <nlohmann/json.hpp>

namespace atolldb::node {

namespace {

const char* reason_to_suspect(const region::Peer& peer) {
  if (!peer.heard_of()) return "never_heard";
  return peer.silent ? "silent" : "does_not_hear";
}

}  // namespace

void add_suspicions(const region::NodeState& state, nlohmann::json& status) {
  nlohmann::json& suspicions = status["suspicions"] = nlohmann::json::array();
  for (const auto& [number, peer] : state.peers.all()) {
    const std::string name = state.name_of(number);
    const double phi = std::round(state.peers.phi(state.now, peer) * 10) / 10;
    nlohmann::json& entry = status["peers"][name];
    entry["phi"] = phi;
    entry["timeout_ms"] = state.peers.timeout(state.now, peer).as_millis();
    entry["same_region"] = peer.local;
    if (peer.up) continue;
    const int64_t for_ms = state.peers.down_for(state.now, peer).as_millis();
    suspicions.push_back(
        {{"peer", name},
         {"reason", reason_to_suspect(peer)},
         {"phi", phi},
         {"for_ms", for_ms},
         {"since_ms", std::max<int64_t>(0, static_cast<int64_t>(state.now.wall_ms) - for_ms)}});
  }
  status["suspicions_total"] = state.peers.suspicions();
  status["paused_ms"] = state.peers.paused().as_millis();
}

}  // namespace atolldb::node
