// Finds changes, messages and writes that have not reached their readers or replicas.

#include <cstdint>

#include "crdt/base/human_bytes.h"
#include "region/services/diagnosis/checks.h"
#include "topology/wording.h"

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

namespace {

// A healthy partition commits a weak write within milliseconds, so a wait this long is reported.
constexpr uint64_t kWeakWriteWaitsMs = 1'000;

std::string counted_with_age(uint64_t count, const char* noun, uint64_t oldest_ms) {
  return counted(count, noun) + " (the oldest for " + std::to_string(oldest_ms / 1000) + " s)";
}

}  // namespace

Lines find_weak_writes(const Reports& nodes) {
  Lines lines;
  for (const auto& node : nodes) {
    const std::string name = node.value("node", "");
    const auto weak = node.value("weak", Json::object());
    const auto figure = [&weak](const char* field) { return weak.value(field, uint64_t{0}); };
    if (figure("writes") > 0 && (figure("writes_ms") >= kWeakWriteWaitsMs || node.value("unserved", 0) > 0))
      lines.push_back(name + " holds " +
                      counted_with_age(figure("writes"), "weak write", figure("writes_ms")) +
                      " that no quorum has yet: start the missing replicas, and keep the disk of " + name +
                      " until then");
    if (figure("hints") > 0)
      lines.push_back(name + " keeps " + counted_with_age(figure("hints"), "hint", figure("hints_ms")) +
                      " in " + human_bytes(weak.value("hint_bytes", 0.0)) + " of " +
                      human_bytes(weak.value("hint_bytes_max", 0.0)) +
                      ": the hints are handed off when the missing replicas run again");
    if (figure("writes_dropped") > 0)
      lines.push_back(
          name + " has dropped " + std::to_string(figure("writes_dropped")) +
          " weak writes that its replication backlog no longer had when it left their partitions: "
          "they may be lost, and the log of " +
          name + " names their partitions");
  }
  return lines;
}

}  // namespace atolldb::diagnosis
