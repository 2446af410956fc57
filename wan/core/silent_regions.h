#pragma once
// Which regions answer nobody here for a partition, since when, and when to tell another region what this one
// has of them (rule 19 of docs/internals/replication.md). Streams drives it; nothing is kept for a partition
// whose regions all answer.

#include <algorithm>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "crdt/causality/dot_set.h"

namespace atolldb::wan {

class SilentRegions {
 public:
  // A region that restarts brings its updates itself, for less than a complete exchange costs.
  static constexpr Duration kPatience = Duration::seconds(30);
  static constexpr Duration kNextRegion = Duration::seconds(1);
  static constexpr uint32_t kDoublingsMax = 5;  // of the time between two rounds: up to 16 minutes

  bool empty() const { return partitions_.empty(); }
  void note_silence(PartitionId partition, RegionId region, Instant now) {
    partitions_[partition].since.emplace(region, now);
  }
  void note_answer(PartitionId partition, RegionId region) {
    const auto at = partitions_.find(partition);
    if (at == partitions_.end()) return;
    at->second.since.erase(region);
    if (at->second.since.empty()) partitions_.erase(at);
  }
  void forget(PartitionId partition) { partitions_.erase(partition); }
  template <typename Which>
  void forget_regions(const Which& which) {
    for (auto& [partition, silence] : partitions_)
      std::erase_if(silence.since, [&](const auto& one) { return which(one.first); });
    std::erase_if(partitions_, [](const auto& one) { return one.second.since.empty(); });
  }
  // Another region can be told that may have missed it before.
  void begin_again(PartitionId partition) {
    if (const auto at = partitions_.find(partition); at != partitions_.end()) at->second.told.reset();
  }

  std::vector<PartitionId> partitions() const {
    std::vector<PartitionId> out;
    for (const auto& [partition, silence] : partitions_) out.push_back(partition);
    return out;
  }
  // Those that have been silent for long.
  std::vector<RegionId> of(PartitionId partition, Instant now) const {
    std::vector<RegionId> out;
    const auto at = partitions_.find(partition);
    if (at == partitions_.end()) return out;
    for (const auto& [region, since] : at->second.since)
      if (now - since >= kPatience) out.push_back(region);
    return out;
  }
  // Which of `others` regions is told now that `has` is here, by its place among them. One after the other,
  // for the first may have all that is missing; then all again, less and less often, until `has` changes.
  // Requires: of() names some.
  std::optional<size_t> next(PartitionId partition, const crdt::DotSet& has, size_t others, Instant now) {
    Silence& silence = partitions_.at(partition);
    if (silence.told != has) {
      silence.told = has;
      silence.messages = 0;
      silence.next = now;
    }
    if (others == 0 || now < silence.next) return std::nullopt;
    const size_t place = silence.messages++ % others;
    const auto rounds = static_cast<uint32_t>(silence.messages / others);
    silence.next =
        now +
        (place + 1 < others ? kNextRegion : kPatience * (int64_t{1} << std::min(rounds - 1, kDoublingsMax)));
    return place;
  }

 private:
  struct Silence {
    std::map<RegionId, Instant> since;
    std::optional<crdt::DotSet> told;  // of the silent regions' updates
    size_t messages = 0;               // since that changed
    Instant next;
  };
  std::map<PartitionId, Silence> partitions_;
};

}  // namespace atolldb::wan
