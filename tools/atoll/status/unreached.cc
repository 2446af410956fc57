#include "tools/atoll/status/unreached.h"

#include <cstdint>

namespace atolldb::tools {

using Json = nlohmann::ordered_json;

namespace {

// Nodes that start, and links that are healed, take less; the nodes' logs say nothing before.
constexpr int64_t kLastsMs = 10'000;

// Version 0.1 does not tell for how long.
bool is_unreached(const Json& peer) {
  return !peer.value("reached", true) && peer.value("unreached_ms", kLastsMs) >= kLastsMs;
}

}  // namespace

std::vector<std::string> find_unreached(const std::vector<Json>& nodes) {
  std::vector<std::string> lines;
  for (const Json& to : nodes) {
    if (!to.contains("peers")) continue;
    std::string senders;
    const std::string name = to.value("node", "");
    for (const Json& from : nodes) {
      const Json peers = from.value("peers", Json::object());
      if (const auto peer = peers.find(name); peer != peers.end() && is_unreached(*peer))
        senders += (senders.empty() ? "" : ", ") + from.value("node", "");
    }
    if (!senders.empty())
      lines.push_back(name + " gets nothing from " + senders + ": see \"peer\" in their logs for the reason");
  }
  return lines;
}

}  // namespace atolldb::tools
