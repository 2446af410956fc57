// Estimates how much the syncs of a node still have to transfer, and says what holds them up.

#include <algorithm>

#include "region/core/repair/exchange.h"
#include "region/core/repair/exchange_cursor.h"

namespace atolldb::region {

// The size is unknown only until the scrub has measured the rows of an older version, and then counts as
// large.
uint64_t Exchanges::bytes_of_rows(const Partition& partition) {
  constexpr uint64_t kUnmeasuredBytes = 32U << 20;
  uint64_t bytes = 0;
  for (uint8_t database = 0; database < kDatabases; ++database) {
    const std::optional<uint64_t> size = partition.data().database_bytes(database);
    if (!size) return kUnmeasuredBytes;
    bytes += *size;
  }
  return bytes;
}

// Rows are assumed to be spread evenly over the leaves, and deltas to be as large as those in the backlog.
uint64_t Exchanges::estimate_bytes_left(const Partition& partition, const Serving& serving,
                                        const Chunk& chunk) {
  const Backlog& backlog = partition.backlog;
  const bool is_behind_rows = is(kEntries, chunk.next);
  uint64_t bytes = 0;
  if (!is_behind_rows) {
    const uint32_t leaf = chunk.next.size() > 1 && is(kRows, chunk.next)
                              ? partition.data().digests().leaf_at(chunk.next.substr(1))
                              : 0;
    bytes = serving.data_bytes / kTreeLeaves * (~crdt::leaves_of(serving.equal) >> leaf).count();
  }
  if (const uint64_t sequence = is_behind_rows ? sequence_of(chunk.next) : serving.backlog_begin;
      sequence >= backlog.begin())
    bytes += backlog.bytes_between(sequence, serving.backlog_end);
  const uint64_t end = serving.told ? serving.told_end : partition.entered_deltas.end();
  const uint64_t deltas = end - std::min(end, is_behind_rows ? number_of(chunk.next) : serving.entered);
  return bytes + (backlog.empty() ? 0 : deltas * (backlog.bytes() / (backlog.end() - backlog.begin())));
}

void Exchanges::note_chunk(const Chunk& chunk) const {
  if (chunk.units.size() >= node_.clears.sync_chunk_bytes / 2)
    work_.counted.last_full_chunk = node_.now.monotonic;
}

bool Exchanges::is_repairing() const {
  const auto is_first = [](const auto& pull) { return pull.second.kind != PullKind::refresh; };
  const auto may_run = [this](const Wanted& w) { return !w.is_refresh && node_.peers.up(w.from); };
  return !paused_.empty() || std::ranges::any_of(pulls_, is_first) || std::ranges::any_of(queue_, may_run) ||
         std::ranges::any_of(applying_, [this](PartitionId id) { return !pulls_.contains(id); });
}

std::string Exchanges::find_obstacle() const {
  if (node_.store.disk_full()) return "this node's disk is full; free or add space";
  if (node_.own.joining) return "this node has not joined its cluster yet";
  for (const auto& [id, running] : pulls_)
    if (!applying_.contains(id) && running.unanswered > 0)
      return node_.name_of(running.from) + " does not send partition " + std::to_string(raw(id)) +
             "; check that node's disk, and that its region has a write quorum";
  if (!applying_.empty())
    return "the merge of partition " + std::to_string(raw(*applying_.begin())) +
           " waits; check that this region has a write quorum, and that its disks keep up";
  for (const auto& [id, since] : paused_)
    if (const NodeNumber from = wake_(id)->staging.resume_point()->from; !node_.peers.up(from))
      return node_.name_of(from) + " is down, and no other node sends partition " + std::to_string(raw(id)) +
             "; start that node";
  return "no chunk arrives; check the links to the other nodes, and the --rate of a topology change";
}

SyncProgress::Report Exchanges::report() const {
  constexpr Duration kExplainedAfter = Duration::seconds(10);
  SyncProgress::Report out = meter_.report(node_.now.monotonic);
  if (!is_repairing()) return {};
  std::set<PartitionId> partitions = applying_;
  for (const auto& [id, since] : paused_) partitions.insert(id);
  for (const auto& [id, running] : pulls_)
    if (running.kind != PullKind::refresh) partitions.insert(id);
  for (const Wanted& wanted : queue_)
    if (!wanted.is_refresh &&
        (node_.peers.up(wanted.from) || (wanted.lost && !finished_.contains(wanted.partition))))
      partitions.insert(wanted.partition);
  out.partitions = partitions.size();
  for (const PartitionId id : partitions) {
    const StagedChunks& staging = wake_(id)->staging;
    const auto pull = pulls_.find(id);
    const bool has_begun = pull != pulls_.end() && pull->second.begun;
    const uint64_t stored =
        staging.left() * (has_begun ? pull->second.bytes / pull->second.chunks : kChunkBytes);
    out.bytes_unmerged += stored;
    if (const std::optional<uint64_t> left = meter_.bytes_left(id);
        left && (has_begun || paused_.contains(id)))
      out.bytes_left += *left;
    else if (!staging.complete() && !finished_.contains(id))
      out.bytes_left += meter_.usual_size() - std::min(meter_.usual_size(), stored);
  }
  out.bytes_done = std::max(out.bytes_done, out.bytes_unmerged);
  if (out.stalled_for >= kExplainedAfter) out.obstacle = find_obstacle();
  return out;
}

}  // namespace atolldb::region
