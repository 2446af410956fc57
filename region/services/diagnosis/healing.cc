#include <algorithm>
#include <cstdint>

#include "region/services/diagnosis/checks.h"
#include "topology/revision.h"

namespace atolldb::diagnosis {
namespace {

// Returns an object that all nodes report alike, as the node with the latest revision has it.
Json latest_of(const Reports& nodes, const char* field) {
  const auto rank = [field](const Json& node) {
    return node.contains(field) ? node.value("file_number", uint64_t{0}) + 1 : 0;
  };
  const auto latest = std::ranges::max_element(nodes, {}, rank);
  const auto none = Json::object();
  return latest == nodes.end() ? none : latest->value(field, none);
}

bool region_heals(const Reports& nodes, const std::string& name) {
  const auto own =
      std::ranges::find_if(nodes, [&](const auto& node) { return node.value("node", "") == name; });
  return own != nodes.end() && std::ranges::any_of(nodes, [&](const Json& node) {
           return node.value("region", "") == own->value("region", "") && node.contains("healing") &&
                  node["healing"].value("state", "off") != "off";
         });
}

}  // namespace

topology::Topology ring_topology(const topology::Topology& file, const Reports& nodes) {
  topology::OutNodes out;
  const auto reported = latest_of(nodes, "nodes_out");
  for (const auto& [name, by] : reported.items())
    if (const topology::Node* node = file.find(name)) out.push_back({node->number, by == "by_hand"});
  return without_out(file, out);
}

Lines find_healing(const topology::Topology& file, const Reports& nodes) {
  Lines lines;
  const auto add = [&lines](const std::string& line) {
    if (std::ranges::count(lines, line) == 0) lines.push_back(line);
  };
  const auto out = latest_of(nodes, "nodes_out");
  const auto held = latest_of(nodes, "nodes_held");
  for (const auto& [name, by] : out.items())
    if (by == "automatic")
      add(name + " was taken out of the ring because it was down. " +
          (region_heals(nodes, name) ? "It comes back by itself once it runs"
                                     : "Start it, and bring it back with `atoll node in " + name + "`"));
  for (const auto& node : nodes) {
    const auto healing = node.value("healing", Json::object());
    const std::string state = healing.value("state", "");
    const std::string region = node.value("region", "");
    if (state == "moving") add(region + ": " + healing.value("text", ""));
    if (state == "waiting") add(region + ": re-replication waits: " + healing.value("text", ""));
    // A region without a spare node cannot re-replicate, so it gets no countdown.
    const topology::Region* home = file.find_region(region);
    if (state != "idle" || home == nullptr || home->nodes.size() <= home->n) continue;
    const auto missing = healing.value("missing_s", Json::object());
    for (const auto& [name, seconds] : missing.items())
      if (!out.contains(name) && !held.contains(name))
        add(region + ": " + name + " has been missing for " + seconds.dump() +
            " s; re-replication is due after " + std::to_string(healing.value("out_after_s", 0)) + " s");
  }
  return lines;
}

Lines find_orders(const Reports& nodes, const std::set<std::string>& forwarders) {
  Lines lines;
  const auto out = latest_of(nodes, "nodes_out");
  for (const auto& [name, by] : out.items())
    if (by == "by_hand" && !forwarders.contains(name))
      lines.push_back(name + " was taken out of the ring by hand: `atoll node in " + name +
                      "` brings it back");
  const auto held = latest_of(nodes, "nodes_held");
  for (const auto& [name, seconds] : held.items())
    lines.push_back(name + " is held for another " + std::to_string((seconds.get<uint64_t>() + 59) / 60) +
                    " min: it does not go out of the ring or come back by itself");
  return lines;
}

}  // namespace atolldb::diagnosis
