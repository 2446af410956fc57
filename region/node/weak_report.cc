#include "region/node/weak_report.h"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace atolldb::node {

nlohmann::json weak_json(const region::Node& node) {
  const region::NodeState& state = node.state();
  const uint64_t now_ms = state.now.wall_ms;
  uint64_t writes = 0, oldest_write_ms = now_ms, hints = 0, oldest_hint_ms = now_ms;
  for (const auto& [id, partition] : node.partitions()) {
    const region::Partition::WeakWrites weak = partition->weak_writes();
    writes += weak.dots.size();
    oldest_write_ms = std::min(oldest_write_ms, weak.oldest_ms);
  }
  for (const auto& [id, held] : node.hints().all()) {
    hints += held.hints.size();
    for (const auto& [dot, hint] : held.hints) oldest_hint_ms = std::min(oldest_hint_ms, hint.since_ms);
  }
  return {{"writes", writes},
          {"writes_ms", now_ms - oldest_write_ms},
          {"writes_dropped", state.work.counted.weak_writes_dropped},
          {"reads_passed_on", state.work.counted.reads_passed_on},
          {"hints", hints},
          {"hints_ms", now_ms - oldest_hint_ms},
          {"hint_bytes", node.hints().bytes()},
          {"hint_bytes_max", region::HintStore::kBytesMax}};
}

}  // namespace atolldb::node
