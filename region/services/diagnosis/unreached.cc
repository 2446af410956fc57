#include <algorithm>
#include <cmath>
#include <cstdint>
#include <map>
#include <set>
#include <utility>

#include "region/services/diagnosis/checks.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {

namespace {

// Shorter outages are normal while a node starts or a link recovers, and the nodes do not log them either.
constexpr int64_t kLastsMs = 10'000;

// Version 0.1 does not report "unreached_ms", so its outages always count as long.
bool is_unreached(const Json& peer) {
  return !peer.value("reached", true) && !peer.contains("via") &&
         peer.value("unreached_ms", kLastsMs) >= kLastsMs;
}

using RegionPair = std::pair<std::string, std::string>;

std::set<RegionPair> cut_pairs(const Reports& nodes) {
  std::set<RegionPair> pairs;
  for (const Json& node : nodes) {
    const std::string home = node.value("region", "");
    const Json regions = node.value("regions", Json::object());
    for (const auto& [name, region] : regions.items())
      if (region.value("cut", false)) pairs.insert(std::minmax(home, name));
  }
  return pairs;
}

}  // namespace

Lines find_regions_away(const Reports& nodes) {
  std::map<RegionPair, bool> heard;  // The key is the sending and the receiving region.
  for (const Json& node : nodes) {
    if (node.value("standing", "") == "joining") continue;  // It has not heard the others yet.
    const Json regions = node.value("regions", Json::object());
    for (const auto& [name, region] : regions.items())
      heard[{name, node.value("region", "")}] |= region.value("connected", true);
  }
  const std::set<RegionPair> cut = cut_pairs(nodes);
  std::map<std::string, std::string> listeners;
  for (const auto& [pair, is_heard] : heard) {
    if (is_heard || cut.contains(std::minmax(pair.first, pair.second))) continue;
    std::string& names = listeners[pair.first];
    names += (names.empty() ? "" : ", ") + pair.second;
  }
  Lines lines;
  lines.reserve(listeners.size());
  for (const auto& [name, names] : listeners)
    lines.push_back("region " + name + " is away: nothing of it arrives in " + names +
                    ", so its nodes are down or its links have failed");
  return lines;
}

std::string via_text(const Json& region) {
  std::string text;
  for (const Json& third : region.value("via", Json::array()))
    text += (text.empty() ? "" : " and ") + third.get<std::string>();
  return text;
}

Lines find_detours(const Reports& nodes) {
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

Lines find_unreached(const Reports& nodes) {
  Lines lines;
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

namespace {

constexpr size_t kSuspectersNamed = 4;
// Nodes do not start at the same moment, so a peer that was never heard is not reported for this long.
constexpr int64_t kStartsWithinMs = 10'000;

std::string strength_of(const Json& suspicion) {
  const std::string reason = suspicion.value("reason", "");
  if (reason == "never_heard") return "never heard";
  if (reason == "does_not_hear") return "it does not hear that node";
  return "phi " + std::to_string(std::lround(suspicion.value("phi", 0.0)));
}

}  // namespace

Lines find_suspected(const Reports& nodes) {
  std::map<std::string, std::vector<std::string>> suspecters;
  for (const Json& node : nodes)
    for (const Json& one : node.value("suspicions", Json::array())) {
      const int64_t for_ms = one.value("for_ms", int64_t{0});
      if (one.value("reason", "") == "never_heard" && for_ms < kStartsWithinMs) continue;
      suspecters[one.value("peer", "")].push_back(node.value("node", "") + " for " +
                                                  rounded_duration(for_ms) + " (" + strength_of(one) + ")");
    }
  Lines lines;
  for (const auto& [peer, all] : suspecters) {
    std::string& line = lines.emplace_back(peer + " is suspected to be down by ");
    for (size_t i = 0; i < std::min(all.size(), kSuspectersNamed); ++i) line += (i > 0 ? ", " : "") + all[i];
    if (all.size() > kSuspectersNamed)
      line += " and " + std::to_string(all.size() - kSuspectersNamed) + " more";
  }
  return lines;
}

}  // namespace atolldb::diagnosis
