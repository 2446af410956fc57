// Checks the background work that keeps data files and version vectors small.

#include <cstdint>
#include <map>
#include <utility>

#include "crdt/base/human_bytes.h"
#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

namespace {

constexpr double kReclaimableBytesMin = 256 << 20;

// Ordinary writes leave up to half of a B-tree's pages unused, and would soon do so again after a compaction.
bool is_worth_compacting(const Json& node) {
  const double bytes = node.value("reclaimable_bytes", 0.0);
  return bytes >= kReclaimableBytesMin &&
         (bytes > node.value("map_bytes", 0.0) / 2 || node.value("disk_low", false));
}

std::string compaction_text(const Json& node) {
  const std::string name = node.value("node", "");
  const Json compaction = node.value("compaction", Json::object());
  const std::string state = compaction.value("state", "");
  if (state == "running")
    return name + " is compacting its data file, and has copied " +
           std::to_string(compaction.value("percent", 0)) + " %";
  if (state == "failed")
    return "the last compaction of " + name + " has failed: " + compaction.value("error", "");
  if (!is_worth_compacting(node)) return {};
  return "`atoll node compact " + name + "` would free about " +
         human_bytes(node.value("reclaimable_bytes", 0.0)) + " of its data file of " +
         human_bytes(node.value("map_bytes", 0.0));
}

}  // namespace

Lines find_compactions(const Reports& nodes) {
  Lines lines;
  for (const auto& node : nodes)
    if (std::string line = compaction_text(node); !line.empty()) lines.push_back(std::move(line));
  return lines;
}

namespace {

std::string fold_obstacle_text(const std::string& node, const std::string& reason) {
  if (reason == "silent") return node + " does not answer; start that node, or remove it from the topology";
  if (reason == "older") return "a node runs an older version of Atoll; finish the upgrade";
  if (reason == "recovering") return node + " is still fetching its data";
  if (reason == "topology") return "a topology change is in progress";
  if (reason == "hints") return node + " keeps hints or uncommitted writes";
  if (reason == "lost_disk")
    return node +
           " has lost a disk, which may hold writes that no other node has; if that disk will never be " +
           "used again, run `atoll node forget-disk " + node + "`";
  return node + " has not caught up with the other replicas";
}

}  // namespace

Lines find_fold_obstacles(const Reports& nodes) {
  std::map<std::string, uint64_t> held_up;
  for (const auto& node : nodes) {
    const auto folding = node.value("folding", Json::object());
    for (const auto& obstacle : folding.value("obstacles", Json::array()))
      held_up[fold_obstacle_text(obstacle.value("node", ""), obstacle.value("reason", ""))] +=
          obstacle.value("partitions", uint64_t{0});
  }
  Lines lines;
  lines.reserve(held_up.size());
  for (const auto& [why, vectors] : held_up)
    lines.push_back("folding of finished starts waits in " + std::to_string(vectors) +
                    (vectors == 1 ? " partition: " : " partitions: ") + why);
  return lines;
}

}  // namespace atolldb::diagnosis
