#pragma once
// Remembers up to which moment this region has all writes of each other region. An operator who gives a
// region up thus learns which writes may be lost (docs/internals/replication.md, rule 29), and a returning
// region learns when it has caught up (rule 109). The coordinators of the other region report that moment in
// Shipped messages. The moment also ends the keeping of moved data (rule 117). Nothing here is durable.

#include <algorithm>
#include <cstdint>
#include <map>
#include <span>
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

  // Returns the region's bit in a set of regions. Regions that share a bit only cause needless offers.
  static uint64_t bit_of(RegionId region) { return uint64_t{1} << raw(region) % 16; }

  void note(RegionId from, const Shipped& m) {
    if (m.unordered_until_ms != 0) unordered_[from] = std::max(unordered_[from], m.unordered_until_ms);
    std::vector<Report>& reports = reports_[from];
    const size_t count = std::min(m.partitions.size() * 8, kPartitionsMax);
    if (reports.size() < count) reports.resize(count);
    for (size_t p = 0; p < count; ++p) {
      if ((m.partitions[p / 8] >> p % 8 & 1) == 0) continue;
      Report& known = reports[p];
      // A much earlier moment shows that the clocks were set back, so the known moment would claim too much.
      if (m.until_ms > known.until_ms || known.until_ms - m.until_ms > kSetBackMs)
        known.until_ms = m.until_ms;
      known.passed_on = m.passed_on;
      known.passed_until_ms = m.passed_until_ms;
    }
  }

  // Returns the moment for each region that has reported on all of its `partitions`.
  std::vector<std::pair<RegionId, uint64_t>> until_ms(uint32_t partitions) const {
    std::vector<std::pair<RegionId, uint64_t>> out;
    for (const auto& [region, reports] : reports_)
      if (reports.size() >= partitions)
        out.emplace_back(
            region, std::ranges::min(std::span(reports).first(partitions), {}, &Report::until_ms).until_ms);
    return out;
  }

  // Returns the latest Shipped::unordered_until_ms of each region that has reported one.
  std::vector<std::pair<RegionId, uint64_t>> unordered_until_ms() const {
    return {unordered_.begin(), unordered_.end()};
  }

  // Returns whether `from` has passed on all updates of `regions` (see bit_of()) that it had at `since_ms`.
  bool has_passed_on(RegionId from, uint64_t regions, uint64_t since_ms, uint32_t partitions) const {
    if (regions == 0) return true;
    const auto is_complete = [&](const Report& one) {
      return (one.passed_on & regions) == regions && one.passed_until_ms >= since_ms;
    };
    const auto at = reports_.find(from);
    return at != reports_.end() && at->second.size() >= partitions &&
           std::ranges::all_of(std::span(at->second).first(partitions), is_complete);
  }

 private:
  static constexpr size_t kPartitionsMax = size_t{1} << 16;
  static constexpr uint64_t kSetBackMs = 60'000;

  struct Report {
    uint64_t until_ms = 0;
    uint64_t passed_on = 0;
    uint64_t passed_until_ms = 0;
  };
  std::map<RegionId, std::vector<Report>> reports_;  // by partition
  std::map<RegionId, uint64_t> unordered_;
};

}  // namespace atolldb::wan
