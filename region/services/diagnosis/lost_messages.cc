#include <cstdint>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

Lines find_lost_messages(const Reports& nodes) {
  constexpr int64_t kShownForMs = 60'000;
  Lines lines;
  for (const auto& node : nodes) {
    const auto pubsub = node.value("pubsub", Json::object());
    const auto last = pubsub.find("last_loss_ms");
    if (last == pubsub.end() || !last->is_number() || last->get<int64_t>() > kShownForMs) continue;
    lines.push_back(
        node.value("node", "") + " noticed lost messages of pub/sub " +
        std::to_string(last->get<int64_t>() / 1000) + " s ago: since it started, it has dropped " +
        std::to_string(pubsub.value("dropped", uint64_t{0})) + " for full links, and has missed " +
        std::to_string(pubsub.value("missed", uint64_t{0})) + " from other nodes");
  }
  return lines;
}

}  // namespace atolldb::diagnosis
