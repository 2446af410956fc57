#include "region/diagnosis/unreached.h"

#include <cstdint>
#include <set>

namespace atolldb::diagnosis {

using Json = nlohmann::ordered_json;

namespace {

// Nodes that start, and links that are healed, take less; the nodes' logs say nothing before.
constexpr int64_t kLastsMs = 10'000;

// Version 0.1 does not tell for how long.
bool is_unreached(const Json& peer) {
  return !peer.value("reached", true) && !peer.contains("via") &&
         peer.value("unreached_ms", kLastsMs) >= kLastsMs;
}

}  // namespace

std::string via_text(const Json& region) {
  std::string text;
  for (const Json& third : region.value("via", Json::array()))
    text += (text.empty() ? "" : " and ") + third.get<std::string>();
  return text;
}

std::vector<std::string> find_detours(const std::vector<Json>& nodes) {
  std::set<std::string> lines;
  for (const Json& node : nodes) {
    const Json regions = node.value("regions", Json::object());
    for (const auto& [name, region] : regions.items())
      if (const std::string via = via_text(region); !via.empty())
        lines.insert(node.value("region", "") + " reaches " + name + " via " + via +
                     ", because the direct link has failed: see \"peer\" in the nodes' logs for the reason");
  }
  return {lines.begin(), lines.end()};
}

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

}  // namespace atolldb::diagnosis
