#include <algorithm>
#include <cstdint>
#include <map>

#include "crdt/base/human_bytes.h"
#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {
namespace {

// This is a third of the largest leaf that can be repaired (Scrub::kLeafBytesMax).
constexpr double kLargeLeafBytes = 32U << 20;
constexpr double kLargePartitionBytes = kLargeLeafBytes * kTreeLeaves;
// Merging this much takes more than a second.
constexpr double kSlowMergeBytes = 64U << 20;

struct MeasuredPartition {
  double bytes = 0, leaf_bytes = 0;
  std::string short_of_space;  // the names of the replicas that could not stage a copy
};

std::string name_with_databases(const Placement& placement, uint32_t partition) {
  std::string whole;
  for (uint8_t database = 0; database < kDatabases; ++database)
    if (placement.is_whole(database) && raw(placement.partition_of_whole(database)) == partition)
      whole += (whole.empty() ? "" : ", ") + std::to_string(database);
  return "partition " + std::to_string(partition) + (whole.empty() ? "" : " (database " + whole + ")");
}

std::map<uint32_t, MeasuredPartition> measured_partitions(const Reports& nodes) {
  std::map<uint32_t, MeasuredPartition> out;
  for (const auto& node : nodes)
    for (const auto& said : node.value("largest_partitions", Json::array())) {
      MeasuredPartition& partition = out[said.value("partition", 0U)];
      const double bytes = said.value("bytes", 0.0);
      partition.bytes = std::max(partition.bytes, bytes);
      partition.leaf_bytes = std::max(partition.leaf_bytes, said.value("largest_leaf_bytes", 0.0));
      if (node.value("disk_bytes", 0.0) > 0 && node.value("disk_free_bytes", 0.0) < 2 * bytes)
        partition.short_of_space += (partition.short_of_space.empty() ? "" : ", ") + node.value("node", "");
    }
  return out;
}

}  // namespace

Lines find_large_partitions(const Placement& placement, const Reports& nodes) {
  Lines lines;
  for (const auto& [number, partition] : measured_partitions(nodes)) {
    const std::string holds = name_with_databases(placement, number) + " holds about ";
    if (partition.bytes >= kLargePartitionBytes)
      lines.push_back(holds + human_bytes(partition.bytes) +
                      ": above 24 GiB, rows that a disk has lost are no longer repaired automatically");
    else if (partition.leaf_bytes >= kLargeLeafBytes)
      lines.push_back(holds + human_bytes(partition.leaf_bytes) +
                      " in one key range, probably in one key: above 96 MiB, rows that a disk has lost there "
                      "are no longer repaired automatically");
    if (!partition.short_of_space.empty())
      lines.push_back(holds + human_bytes(partition.bytes) +
                      ", and a sync may need as much free disk space; less than twice that is free on " +
                      partition.short_of_space);
  }
  return lines;
}

Lines find_long_syncs(const Placement& placement, const Reports& nodes) {
  Lines lines;
  for (const auto& node : nodes) {
    std::string postponed, own;
    int64_t left_ms = INT64_MAX;
    for (const auto& sync : node.value("long_syncs", Json::array())) {
      const int64_t ms = sync.value("postponed_ms", int64_t{0});
      if (ms > 0) left_ms = std::min(left_ms, ms);
      std::string& names = ms > 0 ? postponed : own;
      names += (names.empty() ? "" : ", ") + name_with_databases(placement, sync.value("partition", 0U));
    }
    if (!postponed.empty())
      lines.push_back(node.value("node", "") + " postpones a long sync of " + postponed +
                      " until more replicas are ready: other regions' writes do not show there, and in " +
                      std::to_string(left_ms / 1000) + " s the sync begins anyway and makes requests wait");
    if (!own.empty())
      lines.push_back(node.value("node", "") + " receives a long sync of " + own +
                      " as the coordinator: requests wait while the sync is merged");
  }
  return lines;
}

Lines find_regions_without_spare(const topology::Topology& topology, const Reports& nodes) {
  const auto partitions = measured_partitions(nodes);
  const auto largest =
      std::ranges::max_element(partitions, {}, [](const auto& one) { return one.second.bytes; });
  if (!topology.placement.by_slots || largest == partitions.end() || largest->second.bytes < kSlowMergeBytes)
    return {};
  Lines lines;
  for (const topology::Region& region : topology.regions) {
    const bool has_neighbours = !region.nodes.empty() && region.nodes.size() < topology.nodes.size();
    if (has_neighbours && region.w >= region.n)
      lines.push_back(name_with_databases(topology.placement, largest->first) + " holds about " +
                      human_bytes(largest->second.bytes) +
                      ": after a long outage between regions, its requests in " + region.name +
                      " will wait for a sync; give that region an n above its w");
  }
  return lines;
}

}  // namespace atolldb::diagnosis
