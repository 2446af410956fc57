#include <set>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

std::string describe_progress(const topology::Revision& now, RegionId region) {
  using topology::RegionStep;
  const std::string name = "region " + now.file.region(region).name;
  switch (now.step_of(region)) {
    case RegionStep::serving:
      return name + " serves clients";
    case RegionStep::arriving:
      return name + " is being added: it fetches the data, and refuses clients until it has caught up";
    case RegionStep::giving_notice:
      return name +
             " is being removed: its nodes report that they are not ready, and refuse clients once their "
             "grace period (`atolld --notice`) is over";
    case RegionStep::closed:
      return name + " is being removed: it refuses clients, and sends its last writes to the other regions";
    case RegionStep::levelling:
    case RegionStep::gone:
      break;
  }
  return name + " has left the cluster, and the other regions pass its last writes on to each other";
}

Lines find_region_changes(const topology::Revision& now) {
  Lines lines;
  for (const topology::RegionState& state : now.regions)
    if (state.step != topology::RegionStep::gone)
      lines.push_back(describe_progress(now, state.region) +
                      "; the change takes its next step only while `atoll topology apply --resume` runs");
  return lines;
}

Lines find_regions_apart(const Reports& nodes) {
  std::set<std::string> lines;
  for (const auto& node : nodes)
    for (const auto& name : node.value("regions_apart", Json::array()))
      lines.insert("region " + name.get<std::string>() +
                   " was given up, but runs as a separate cluster and may still accept writes: see "
                   "docs/operations/regions.md#two-regions-gave-each-other-up");
  return {lines.begin(), lines.end()};
}

Lines find_changes(const topology::Revision& now, const Reports& nodes) {
  Lines lines = find_region_changes(now);
  if (!now.moves() || now.moves_automatically()) return lines;  // find_healing() reports automatic moves.
  size_t moving = 0;
  for (const auto& node : nodes) moving += node.value("moving", Json::array()).size();
  lines.push_back("partitions are on their way to where topology file number " + std::to_string(now.number) +
                  " has them (the nodes report " + std::to_string(moving) +
                  " that still move); `atoll topology apply --resume` follows them and ends the change");
  return lines;
}

}  // namespace atolldb::diagnosis
