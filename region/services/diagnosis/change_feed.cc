#include <cstdint>

#include "crdt/base/human_bytes.h"
#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

Lines find_late_feed_readers(const Reports& nodes) {
  constexpr uint64_t kLatelyMs = 600'000;
  Lines lines;
  for (const auto& node : nodes) {
    const auto feed = node.value("feed", Json::object());
    const uint64_t ago_ms = feed.value("too_late_ms", kLatelyMs);
    if (ago_ms >= kLatelyMs) continue;
    lines.push_back(
        "a reader of the change feed had to copy a partition again " + std::to_string(ago_ms / 1000) +
        " s ago, because " + node.value("node", "") + " no longer had its changes; that node's index takes " +
        human_bytes(feed.value("bytes", 0.0)) + " of " + human_bytes(feed.value("bytes_max", 0.0)));
  }
  return lines;
}

}  // namespace atolldb::diagnosis
