#include "region/node/folding_report.h"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>

#include "region/core/folding/obstacles.h"

namespace atolldb::node {

nlohmann::json folding_json(const region::Node& node) {
  const region::NodeState& state = node.state();
  size_t entries = 0, entries_max = 0;
  for (const auto& [id, partition] : node.partitions()) {
    entries += partition->data().clock().entries().size();
    entries_max = std::max(entries_max, partition->data().clock().entries().size());
  }
  std::map<std::pair<NodeNumber, region::FoldObstacle>, size_t> held_up;
  for (const auto& [id, wanted] : node.folding().wanted())
    if (wanted.obstacle != region::FoldObstacle::none) ++held_up[{wanted.obstacle_at, wanted.obstacle}];
  nlohmann::json obstacles = nlohmann::json::array();
  for (const auto& [where, partitions] : held_up)
    obstacles.push_back({{"node", state.name_of(where.first)},
                         {"reason", to_string(where.second)},
                         {"partitions", partitions}});
  return {{"entries", entries},
          {"entries_max", entries_max},
          {"folds", node.folding().folds()},
          {"waiting", node.folding().wanted().size()},
          {"obstacles", obstacles},
          {"earlier_disk", state.own.earlier_disk_may_return}};
}

}  // namespace atolldb::node
