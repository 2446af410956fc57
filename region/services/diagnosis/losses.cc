// Reports lost writes, and the recoveries that need an operator (rules 100, 101 and 103). Each command in
// these findings can be run as it is printed.

#include <algorithm>
#include <map>

#include "region/services/diagnosis/checks.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {
namespace {

using NameSet = std::set<std::string>;

std::map<std::string, NameSet> flagged_by_region(const Reports& nodes, const char* field) {
  std::map<std::string, NameSet> found;
  for (const Json& node : nodes)
    if (node.value(field, false)) found[node.value("region", "")].insert(node.value("node", ""));
  return found;
}

// Returns the nodes or regions among `names` from which nothing answers. `field` says which kind they are.
NameSet silent_among(NameSet names, const Reports& nodes, const char* field) {
  for (const Json& node : nodes)
    if (!node.contains("unreachable") || node.contains("forbidden") || node.contains("votes"))
      names.erase(node.value(field, ""));
  return names;
}

std::string run_but_wait(const NameSet& names) {
  return joined(names) + (names.size() == 1 ? " runs, but waits for " : " run, but wait for ");
}

void add_waits_for_nodes(const Reports& nodes, Lines& lines) {
  std::map<NameSet, NameSet> waiting;
  for (const Json& node : nodes)
    if (const NameSet awaited = node.value("awaited_nodes", NameSet()); !awaited.empty())
      waiting[awaited].insert(node.value("node", ""));
  for (const auto& [awaited, names] : waiting) {
    lines.push_back(run_but_wait(names) + joined(awaited) + ", which may hold the only copy of some writes");
    const NameSet down = silent_among(awaited, nodes, "node");
    if (down != awaited) lines.emplace_back("  Check the network between the nodes that run.");
    if (!down.empty())
      lines.push_back("  Start " + joined(down) +
                      ". If that is impossible, give up those writes with `atoll node forget-disk " +
                      joined(down, {}, " ") + " --dead`.");
  }
}

void add_waits_for_regions(const Reports& nodes, Lines& lines) {
  NameSet regions;
  for (const Json& node : nodes) regions.insert(node.value("region", ""));
  const NameSet down = silent_among(regions, nodes, "region");
  for (const auto& [region, names] : flagged_by_region(nodes, "awaits_regions")) {
    lines.push_back(run_but_wait(names) + "another region to supply the data of lost disks");
    lines.push_back(down.empty() ? "  Start all nodes of the other regions, and check the links to them."
                                 : "  Start the nodes of " + joined(down) +
                                       ". If they are lost for good, run `atoll region remove " +
                                       joined(down, {}, " ") + " --dead --yes`.");
  }
}

// Both the recovering node and its sources have to write to their logs.
void add_waits_for_space(const Reports& nodes, Lines& lines) {
  for (const auto& [region, full] : flagged_by_region(nodes, "disk_full")) {
    NameSet names;
    for (const Json& node : nodes)
      if (node.value("region", "") == region && node.value("standing", "") == "lost")
        names.insert(node.value("node", ""));
    if (names.empty()) continue;
    lines.push_back(run_but_wait(names) + "disk space on " + joined(full));
    lines.emplace_back("  Give the full disks more space.");
  }
}

}  // namespace

Lines find_stalled_recoveries(const Reports& nodes) {
  Lines lines;
  for (const auto add : {add_waits_for_space, add_waits_for_nodes, add_waits_for_regions}) add(nodes, lines);
  return lines;
}

Lines find_lost_writes(const Reports& nodes) {
  const auto held = flagged_by_region(nodes, "awaits_consent");
  Lines lines;
  for (const auto& [region, names] : flagged_by_region(nodes, "lost_writes")) {
    lines.push_back(
        region +
        ": acknowledged writes may be lost, because these nodes have lost their disks or were rolled back: " +
        joined(names));
    if (held.contains(region))
      lines.push_back("  " + run_but_wait(held.at(region)) + "you to accept the loss.");
    lines.emplace_back(
        "  Ids can repeat, and locks can be granted twice. A backup may have the missing writes.");
    lines.push_back("  To accept the loss, run `atoll node forget-disk " + joined(names, {}, " ") + "`.");
  }
  return lines;
}

Lines find_moved_data(const Reports& nodes) {
  std::map<std::string, NameSet> holders;
  for (const Json& node : nodes)
    for (const Json& repair : node.value("moved_data", Json::array()))
      if (repair.value("has_copies", false) && repair.value("has_left", false))
        holders[repair.value("region", "")].insert(node.value("node", ""));
  Lines lines;
  for (const auto& [region, names] : holders) {
    lines.push_back("data that " + region + " was moving when it was lost is still set aside on " +
                    joined(names));
    lines.emplace_back(
        "  Write it back with `atoll region recover`. If you have done so while these nodes were down, add "
        "--only-save.");
  }
  return lines;
}

}  // namespace atolldb::diagnosis
