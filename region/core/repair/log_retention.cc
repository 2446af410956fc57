#include "region/core/repair/log_retention.h"

#include <algorithm>
#include <optional>

#include "crdt/base/int128.h"

namespace atolldb::region {

namespace {

// Returns the position below which backlog entries have to go, assuming that they are spread evenly.
storage::LogPosition begin_of_affordable_index(const NodeState& node, const Partitions& partitions) {
  uint64_t entries = 0;
  storage::LogPosition oldest = node.store.log_end();
  for (const auto& [id, partition] : partitions) {
    const Backlog& backlog = partition->backlog;
    entries += backlog.end() - backlog.begin();
    if (!backlog.empty()) oldest = std::min(oldest, backlog.at(backlog.begin()).at);
  }
  if (entries <= node.host.backlog_entries_max) return {};
  // Each call drops only a few segments, because damage makes the positions jump.
  const Uint128 bytes = node.store.log_end().value - oldest.value;
  const auto excess = static_cast<uint64_t>(bytes * (entries - node.host.backlog_entries_max) / entries);
  constexpr uint64_t kSegmentsAtOnceMax = 16;
  return {oldest.value + std::min(excess + 1, kSegmentsAtOnceMax * node.store.log_segment_bytes())};
}

std::optional<storage::LogPosition> first_held(const NodeState& node, const Partitions& partitions,
                                               const Exchanges& exchanges) {
  std::optional<storage::LogPosition> first = exchanges.first_needed_record();
  for (const auto& [peer, hold] : node.work.sync_holds.all())
    for (const auto& [id, clock] : hold.clocks) {
      const auto partition = partitions.find(id);
      if (partition == partitions.end()) continue;
      const Backlog& backlog = partition->second->backlog;
      const uint64_t sequence = backlog.first_outside(clock);
      const storage::LogPosition at =
          sequence < backlog.end() ? backlog.at(sequence).at : node.store.log_end();
      first = std::min(first.value_or(at), at);
    }
  return first;
}

}  // namespace

void retain_log(const NodeState& node, storage::Store& store, const Partitions& partitions,
                const Exchanges& exchanges) {
  const storage::LogPosition begin = std::max(store.log_begin(), begin_of_affordable_index(node, partitions));
  storage::LogPosition keep_from = exchanges.first_needed_record().value_or(store.log_end());
  for (const auto& [id, partition] : partitions) {
    Backlog& backlog = partition->backlog;
    backlog.drop_before(begin);
    if (!backlog.empty()) keep_from = std::min(keep_from, backlog.at(backlog.begin()).at);
  }
  const std::optional<storage::LogPosition> held = first_held(node, partitions, exchanges);
  if (!SyncHolds::may_be_incomplete(node))
    store.hold_log(held);
  else if (held)  // A hold that has not been repeated yet may begin earlier.
    store.hold_log(store.log_begin());
  store.release_log(keep_from);
}

}  // namespace atolldb::region
