#pragma once
// Remembers up to which moment this region has all writes of each other region, so that an operator who gives
// a region up learns which writes may be lost (docs/internals/replication.md, rule 29). The coordinators of
// the other region report that moment in Shipped messages. Nothing here is durable, and no rule depends on
// it.

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "wan/core/message.h"

namespace atolldb::wan {

class Shipments {
 public:
  // Sets the partition's bit in Shipped::partitions.
  static void add(Bytes& partitions, PartitionId partition) {
    const size_t byte = raw(partition) / 8;
    if (partitions.size() <= byte) partitions.resize(byte + 1);
    partitions[byte] = static_cast<char>(partitions[byte] | 1 << raw(partition) % 8);
  }

  void note(RegionId from, const Shipped& m) {
    std::vector<uint64_t>& until_ms = until_ms_[from];
    const size_t count = std::min(m.partitions.size() * 8, kPartitionsMax);
    if (until_ms.size() < count) until_ms.resize(count);
    for (size_t p = 0; p < count; ++p) {
      // A much earlier moment shows that the clocks were set back, so the known moment would claim too much.
      const bool replaces = m.until_ms > until_ms[p] || until_ms[p] - m.until_ms > kSetBackMs;
      if (replaces && (m.partitions[p / 8] >> p % 8 & 1) != 0) until_ms[p] = m.until_ms;
    }
  }

  // Returns the moment for each region that has reported on all of its `partitions`.
  std::vector<std::pair<RegionId, uint64_t>> until_ms(uint32_t partitions) const {
    std::vector<std::pair<RegionId, uint64_t>> out;
    for (const auto& [region, until_ms] : until_ms_)
      if (until_ms.size() >= partitions)
        out.emplace_back(region, *std::min_element(until_ms.begin(), until_ms.begin() + partitions));
    return out;
  }

 private:
  static constexpr size_t kPartitionsMax = size_t{1} << 16;
  static constexpr uint64_t kSetBackMs = 60'000;

  std::map<RegionId, std::vector<uint64_t>> until_ms_;  // by partition
};

}  // namespace atolldb::wan
