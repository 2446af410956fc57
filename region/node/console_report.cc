#include "region/node/console_report.h"

#include <nlohmann/json.hpp>

namespace atolldb::node {

std::string console_report(const std::string& status, const std::string& traffic, int64_t clock_ms) {
  nlohmann::json report = nlohmann::json::parse(status);
  nlohmann::json& peers = report["peers"];
  for (auto peer = peers.begin(); peer != peers.end();) {
    const bool is_healthy = peer->value("up", false) && peer->value("reached", false) &&
                            !peer->value("leaving", false) && !peer->contains("via");
    peer = is_healthy ? peers.erase(peer) : std::next(peer);
  }
  report["clock_ms"] = clock_ms;
  if (!traffic.empty()) report["traffic"] = nlohmann::json::parse(traffic);
  return report.dump();
}

}  // namespace atolldb::node
