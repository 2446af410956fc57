// Checks the round trips within regions.

#include <algorithm>
#include <cstdint>
#include <map>

#include "region/services/diagnosis/checks.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {
namespace {

constexpr size_t kSlowLinksNamed = 4;

// Maps the name of each peer behind a slow link to the link's round trip, such as "600 ms".
std::map<std::string, std::string> slow_links_of(const Json& node) {
  std::map<std::string, std::string> out;
  const Json links = node.value("slow_links", Json::object());
  for (const auto& [peer, ms] : links.items()) out[peer] = ms.dump() + " ms";
  return out;
}

std::string first_links(const Lines& links) {
  std::string text;
  for (size_t i = 0; i < std::min(links.size(), kSlowLinksNamed); ++i) text += (i > 0 ? ", " : "") + links[i];
  if (links.size() > kSlowLinksNamed)
    text += " and " + std::to_string(links.size() - kSlowLinksNamed) + " more";
  return text;
}

std::string describe_slow_node(const Json& node) {
  Lines links;
  for (const auto& [peer, round_trip] : slow_links_of(node))
    links.emplace_back(round_trip).append(" to ").append(peer);
  const std::string name = node.value("node", "");
  if (links.empty())
    return name + " has had slow links, and takes its partitions back if they stay fast for " +
           rounded_duration(node.value("slow_for_ms", int64_t{0}));
  return name + " has slow links, and leaves its partitions to other nodes: a round trip takes " +
         first_links(links);
}

}  // namespace

Lines find_slow_nodes(const Reports& nodes) {
  Lines lines, links;
  std::set<std::string> slow;
  for (const Json& node : nodes) {
    if (!node.value("slow", false)) continue;
    slow.insert(node.value("node", ""));
    lines.push_back(describe_slow_node(node));
  }
  for (const Json& node : nodes) {
    const std::string name = node.value("node", "");
    for (const auto& [peer, round_trip] : slow_links_of(node))
      if (name < peer && !slow.contains(name) && !slow.contains(peer))
        links.emplace_back(name).append(" and ").append(peer).append(" (").append(round_trip).append(")");
  }
  if (!links.empty()) lines.push_back("round trips are slow between " + first_links(links));
  return lines;
}

}  // namespace atolldb::diagnosis
