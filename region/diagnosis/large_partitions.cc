#include <algorithm>
#include <cstdint>
#include <map>

#include "crdt/base/human_bytes.h"
#include "region/diagnosis/checks.h"

namespace atolldb::diagnosis {
namespace {

// This is a third of the largest leaf that can be repaired (Scrub::kLeafBytesMax).
constexpr double kLargeLeafBytes = 32U << 20;
constexpr double kLargePartitionBytes = kLargeLeafBytes * kTreeLeaves;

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

}  // namespace atolldb::diagnosis
