// Reports the faults of clocks that the nodes cannot settle by themselves (rule 67).

#include <algorithm>
#include <cstdlib>
#include <set>
#include <utility>

#include "region/services/diagnosis/checks.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {
namespace {

// The nodes keep a confirmed time against a majority of later clocks, as long as any clock objects.
Lines find_withheld_skip(const Reports& nodes) {
  const auto lead_ms = [](const Json& node) {
    return node.value("time_confirmed", false) ? node.value("clock_ahead_ms", int64_t{0}) : 0;
  };
  for (const Json& node : nodes) {
    std::set<std::string> ahead;
    for (const Json& other : nodes)
      if (lead_ms(other) >= 1'000 && std::abs(lead_ms(other) - lead_ms(node)) <= 500)
        ahead.insert(other.value("node", ""));
    if (2 * ahead.size() <= nodes.size()) continue;
    const std::string span = std::to_string((lead_ms(node) + 500) / 1000) + " s";
    return {"most clocks are " + span + " ahead of the time that the cluster keeps: " + joined(ahead),
            "  Correct the clocks that are wrong. If the cluster then moves ahead, running TTLs lose " +
                span + ".",
            "  If these clocks are right and the finding remains, run `atoll node repair-time " +
                *ahead.begin() + "`."};
  }
  return {};
}

}  // namespace

// Only the node that is furthest ahead is named, because its repair also repairs the others.
Lines find_stalled_expiry(const Reports& nodes) {
  const auto stall_ms = [](const Json& node) { return node.value("expiry_stalled_ms", uint64_t{0}); };
  const auto worst = std::ranges::max_element(nodes, {}, stall_ms);
  if (worst == nodes.end() || stall_ms(*worst) == 0) return {};
  const std::string name = worst->value("node", ""),
                    span = std::to_string((stall_ms(*worst) + 500) / 1000) + " s";
  const std::string command = "`atoll node repair-time " + name + "`";
  const std::string price =
      "  The command shortens the TTLs that are still running, in all regions, by " + span + ".";
  if (worst->value("time_apart_ms", uint64_t{0}) == 0)
    return {"TTLs stand still at " + name + ", because a wrong clock has left timestamps " + span +
                " in the future",
            "  Correct the clocks. Then wait that long, or run " + command + ".", price};
  const std::string apart = "the time of " + name + " is " + span +
                            " ahead of another region's, so that region's keys expire early at " + name;
  const auto shrinks_ms = worst->value("time_shrinks_ms", uint64_t{0});
  if (shrinks_ms == 0)
    return {apart, "  Correct the clocks, and finish any upgrade. The times then meet without a command."};
  return {apart,
          "  The times will meet in " + std::to_string(shrinks_ms / 1000) + " s: wait that long, or run " +
              command + ".",
          price};
}

Lines find_disputed_time(const Reports& nodes) {
  // The advice names the waiting node whose clock shows the safest time.
  const auto safest = std::ranges::min_element(nodes, {}, [](const Json& node) {
    return std::pair(!node.value("time_awaited", false), std::abs(node.value("clock_ahead_ms", int64_t{0})));
  });
  if (safest != nodes.end() && safest->value("time_awaited", false)) {
    const std::string name = safest->value("node", "");
    return {
        name + " serves nothing until more clocks agree, because a wrong clock would expire keys",
        "  Correct the clocks, and start or reconnect the other nodes.",
        "  If those nodes stay away, run `atoll node repair-time " + name + "` to declare its clock right."};
  }
  if (Lines lines = find_withheld_skip(nodes); !lines.empty()) return lines;
  const auto first =
      std::ranges::find_if(nodes, [](const Json& node) { return node.value("time_disputed", false); });
  if (first == nodes.end()) return {};
  const std::string name = first->value("node", "");
  return {name + " finds a wrong clock, and hears no majority of clocks that agree with its time; it " +
              (first->value("time_confirmed", false) ? "counts on from the last agreed time"
                                                     : "has guessed the time, so TTLs may be wrong"),
          "  Correct the clocks, and start the nodes that are down.",
          "  If this finding remains, run `atoll node repair-time " + name + "` to declare its clock right.",
          "  If that clock is ahead, the command shortens the running TTLs in all regions."};
}

}  // namespace atolldb::diagnosis
