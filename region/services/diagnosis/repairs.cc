// Reports the progress of the syncs that nodes receive, and the syncs that stand still or begin again.

#include <cstdint>
#include <string>
#include <utility>

#include "crdt/base/human_bytes.h"
#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

namespace {

constexpr int64_t kRepairShownAfterMs = 3'000, kRepairStalledAfterMs = 60'000, kRestartShownForMs = 600'000;

std::string rough_duration(double seconds) {
  const auto whole = [](double number) { return std::to_string(static_cast<int64_t>(number)); };
  if (seconds < 120) return whole(seconds) + " s";
  return seconds < 7'200 ? whole(seconds / 60) + " min" : whole(seconds / 3'600) + " h";
}

std::string restart_cause(const Json& restart) {
  const std::string why = restart.value("why", ""), from = restart.value("from", "");
  const double needed = restart.value("log_bytes_needed", 0.0);
  if (why == "log_lost")
    return from + " could not keep the writes since the sync began" +
           (needed > 0 ? ", for which its log needed " + human_bytes(needed) : "") + "; give " + from +
           " more disk space, or write less until the sync has ended";
  if (why == "disk_full") return "the receiving disk was full; free or add space";
  if (why == "other_sender")
    return "it now comes from " + from + ", and the part that had arrived came from a different region";
  if (why == "unresumable") return "the data of " + from + " does not fit the part that had arrived";
  return "the sync from " + from + " was interrupted, and could not be resumed";
}

}  // namespace

Lines find_repairs(const Reports& nodes) {
  Lines lines;
  for (const auto& node : nodes) {
    const Json repair = node.value("repair", Json::object());
    if (repair.value("age_ms", int64_t{0}) < kRepairShownAfterMs) continue;
    const auto partitions = repair.value("partitions", uint64_t{0});
    const double left = repair.value("bytes_left", 0.0), rate = repair.value("bytes_per_second", 0.0),
                 unmerged = repair.value("bytes_unmerged", 0.0);
    std::string line = node.value("node", "") + " is fetching " + std::to_string(partitions) +
                       (partitions == 1 ? " partition: " : " partitions: ") +
                       human_bytes(repair.value("bytes_done", 0.0)) + " done";
    if (unmerged > 0) line += " (" + human_bytes(unmerged) + " not merged yet)";
    // After its restart, a node has no estimate until a sender answers.
    if (left > 0) line += ", about " + human_bytes(left) + " left";
    line += ", at " + human_bytes(rate) + "/s";
    if (rate > 0 && left > rate) line += ", for about " + rough_duration(left / rate);
    lines.push_back(std::move(line));
  }
  return lines;
}

Lines find_stalled_repairs(const Reports& nodes) {
  Lines lines;
  for (const auto& node : nodes) {
    const Json repair = node.value("repair", Json::object());
    const std::string name = node.value("node", "");
    if (repair.value("stalled_ms", int64_t{0}) >= kRepairStalledAfterMs)
      lines.push_back("the repair of " + name + " has made no progress for " +
                      rough_duration(repair.value("stalled_ms", 0.0) / 1'000) + ": " +
                      repair.value("obstacle", ""));
    if (repair.value("partitions", uint64_t{0}) == 0) continue;
    for (const auto& restart : repair.value("latest_restarts", Json::array()))
      if (restart.value("ago_ms", int64_t{0}) < kRestartShownForMs)
        lines.push_back(name + " has begun the sync of partition " +
                        std::to_string(restart.value("partition", 0)) + " again " +
                        rough_duration(restart.value("ago_ms", 0.0) / 1'000) +
                        " ago: " + restart_cause(restart));
  }
  return lines;
}

}  // namespace atolldb::diagnosis
