#include <cstdint>
#include <map>
#include <utility>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {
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
