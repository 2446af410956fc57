#include <cstdint>

#include "crdt/base/human_bytes.h"
#include "region/services/diagnosis/checks.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {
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
