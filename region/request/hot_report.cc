#include "region/request/hot_report.h"

#include <algorithm>
#include <map>

#include "region/request/versioned.h"

namespace atolldb::region {

namespace {

constexpr uint8_t kHotReportVersion = 1;

template <typename Item>
void keep_first_by_rate(std::vector<Item>& items, size_t count) {
  std::stable_sort(items.begin(), items.end(),
                   [](const Item& a, const Item& b) { return a.rates.all() > b.rates.all(); });
  if (items.size() > count) items.resize(count);
}

}  // namespace

void HotReport::keep_hottest(size_t count, std::optional<uint8_t> database) {
  if (database) std::erase_if(keys, [&](const HotKey& one) { return one.key.database() != *database; });
  keep_first_by_rate(keys, count);
  keep_first_by_rate(partitions, count);
}

HotReport sum_of(const std::vector<HotReport>& reports) {
  HotReport sum;
  std::map<PartitionId, HotPartition> partitions;
  std::map<KeyView, HotKey, KeyLess> keys;
  for (const HotReport& report : reports) {
    sum.window_ms = std::max(sum.window_ms, report.window_ms);
    sum.total.add(report.total);
    for (const HotPartition& one : report.partitions) {
      HotPartition& known = partitions[one.partition];
      known.partition = one.partition;
      known.rates.add(one.rates);
      if (known.coordinator.empty()) known.coordinator = one.coordinator;
    }
    for (const HotKey& one : report.keys)
      if (const auto [at, is_new] = keys.try_emplace(KeyView(one.key), one); !is_new)
        at->second.rates.add(one.rates);
  }
  for (auto& [name, key] : keys) {
    key.coordinator = partitions[key.partition].coordinator;
    sum.keys.push_back(std::move(key));
  }
  for (auto& [id, partition] : partitions)
    if (partition.rates.all() > 0) sum.partitions.push_back(std::move(partition));
  sum.keep_hottest(kHotListedMax);
  return sum;
}

Bytes encode_hot_report(const HotReport& report) { return encode_versioned(kHotReportVersion, report); }

Result<HotReport> decode_hot_report(BytesView bytes) {
  return decode_versioned<HotReport>(kHotReportVersion, bytes, "a report on hot keys");
}

}  // namespace atolldb::region
