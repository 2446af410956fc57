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

}  // namespace atolldb::diagnosis
