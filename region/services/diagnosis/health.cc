// Repeats the health that the nodes report of themselves (rule 109 of docs/internals/replication.md).

#include <map>

#include "region/services/diagnosis/checks.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {
namespace {

// Returns one line for each region with nodes in this state. The line gives the reason of its first node.
Lines find_state(const Reports& nodes, const std::string& state, const char* consequence) {
  std::map<std::string, std::pair<std::set<std::string>, std::string>> regions;
  for (const Json& node : nodes) {
    if (node.value("health", "") != state || node.value("standing", "") == "joining") continue;
    auto& [names, why] = regions[node.value("region", "")];
    if (names.empty()) why = node.value("node", "") + " reports that " + node.value("why_not_ready", "");
    names.insert(node.value("node", ""));
  }
  Lines lines;
  for (const auto& [region, found] : regions)
    lines.push_back(joined(found.first) + (found.first.size() == 1 ? " is " : " are ") + state + ", so " +
                    consequence + "; " + found.second);
  return lines;
}

}  // namespace

Lines find_hung_disks(const Reports& nodes) {
  Lines lines;
  for (const Json& node : nodes)
    if (node.value("disk_hung", false))
      lines.push_back(node.value("node", "") +
                      " has a hung disk, which has not synced the log for 5 s or more. The node stores no "
                      "writes, so do not stop another node of its region. Repair or replace the disk.");
  return lines;
}

Lines find_down_nodes(const Reports& nodes) {
  return find_state(nodes, "down", "health checks send applications elsewhere");
}

Lines find_returning_nodes(const Reports& nodes) {
  return find_state(nodes, "returning", "health checks keep applications in other regions for now");
}

}  // namespace atolldb::diagnosis
