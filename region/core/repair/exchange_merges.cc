// Merges an anti-entropy sync whose chunks have all arrived, and replays its log records after a restart.

#include <algorithm>

#include "crdt/base/ensure.h"
#include "region/core/repair/exchange.h"
#include "region/core/repair/exchange_cursor.h"

namespace atolldb::region {

// Returns whether a received sync may be merged now. Once a remote sync is merged, reads wait until enough
// replicas have it, so only a few partitions merge at a time. An unmerged sync delays nobody, unless a
// replica of this region asks for the partition, or this node has to pull the partition from such a replica.
bool Exchanges::admit_merge(const Partition& partition) {
  const auto pull = pulls_.find(partition.id);
  // A node that recovers from a lost disk need not wait, because it serves nobody until it has everything.
  if (pull == pulls_.end() || is_near(pull->second.from) || pull->second.lost) return true;
  if (partition.staging.is_merging() || merged_.contains(partition.id)) return true;
  const auto fetched_here = [&](const Wanted& w) { return w.partition == partition.id && is_near(w.from); };
  const auto asked_for = [&](const auto& later) {
    return later.first.second == partition.id && is_near(later.first.first);
  };
  const Instant now = node_.now.monotonic;
  std::erase_if(merged_, [&](const auto& one) {
    const bool committed = !applying_.contains(one.first) && wake_(one.first)->commits.bulk().empty();
    return committed || now - one.second.since > kUncommittedPatience;
  });
  size_t merged = 0;
  for (const auto& [other, one] : merged_) merged += one.weight;
  if (merged >= kUncommittedMax * kSmallPulls && std::none_of(queue_.begin(), queue_.end(), fetched_here) &&
      std::none_of(later_.begin(), later_.end(), asked_for))
    return false;
  merged_.insert({partition.id, {now, weight(partition.id)}});
  return true;
}

// Returns true while a stored chunk is being fetched from the disk. The following chunks are requested too.
bool Exchanges::awaits_chunk(const Partition& partition) const {
  const StagedChunks& staging = partition.staging;
  bool waits = false;
  for (uint32_t ahead = 0; ahead < std::min<uint32_t>(staging.left(), kApplyBytes / kChunkBytes); ++ahead) {
    const Bytes key = staging.key(staging.merged() + ahead);
    storage::ScanStep step{{{key, key + '\0'}}, 1, 2 * kChunkBytes, true};
    if (node_.store.read_ahead(std::move(step)) && ahead == 0) waits = true;
  }
  return waits;
}

// Merges a few of the stored chunks. The remaining chunks follow in later ticks.
void Exchanges::apply_some(PartitionId id) {
  Partition& partition = *wake_(id);
  if (partition.data().is_half_merged() || held_.damaged.contains(id) || !admit_merge(partition)) return;
  if (partition.rows_ahead() && !end_scans(id)) return;
  for (size_t bytes = 0; bytes < kApplyBytes && node_.store.has_reserve();) {
    if (!may_receive(id, MovePace::Step::merge)) return;
    Bytes chunk;
    storage::Batch batch;
    batch.records.push_back(to_bytes(PullAppliedRecord{id}));
    const Result<Applied> applied =
        awaits_chunk(partition) ? Applied::reading : apply_next(partition, chunk, batch, false);
    if (applied && *applied == Applied::reading) return static_cast<void>(reading_merges_.insert(id));
    bytes += std::max(chunk.size(), kChunkBytes);  // A short chunk may stand for large rows.
    note_received(id, MovePace::Step::merge, chunk.size());
    if (!applied) {
      node_.note(LogLevel::error, "an exchange brought bytes that cannot be read partition=" +
                                      std::to_string(raw(id)) + " why=\"" + applied.error().message + "\"");
      // The merged rows hold parts of updates, and lack the contexts that would keep older values out.
      if (partition.staging.is_merging()) return static_cast<void>(held_.damaged.insert(id));
      storage::Batch dropped;
      drop(partition, dropped);
      forget(id);
      return static_cast<void>(journal_.commit_from_reserve(std::move(dropped)));
    }
    if (*applied == Applied::later) return;
    if (*applied == Applied::all) return finish(partition, std::move(batch));
    journal_.commit_from_reserve(std::move(batch));
    ++progress_;
    if (const auto pull = pulls_.find(id); pull == pulls_.end() || pull->second.kind != PullKind::refresh)
      meter_.note_merged(node_.now.monotonic);
    part_merged_(id);
  }
}

void Exchanges::finish(Partition& partition, storage::Batch&& batch) {
  ensure(applying_.contains(partition.id), "a sync ends once all its chunks are there");
  const auto at = pulls_.find(partition.id);
  // A sync that is finished after a restart has no entry in `pulls_`.
  const Running running = at != pulls_.end() ? at->second : Running{};
  // The batch and the promise share one write, because a first write could leave no room for a second.
  const bool joins = running.lost || (!node_.rings.is_outdated(running.promised, partition.promised()) &&
                                      !node_.rings.is_unknown(stage_of(running.promised)));
  if (running.promised > partition.promised() && joins)
    partition.promise(running.promised, std::move(batch));
  else
    journal_.commit_from_reserve(std::move(batch));
  forget(partition.id);
  if (running.begun) note_finished(partition, running);
  std::erase_if(postponed_, [&](const auto& one) {
    return one.first == partition.id && one.second.until <= node_.now.monotonic;
  });
  partition.recount();
  done_({partition.id, running.from, running.vote, running.lost, running.covered});
  start_next();
}

Result<Exchanges::Applied> Exchanges::apply_next(Partition& partition, Bytes& chunk, storage::Batch& batch,
                                                 bool replayed) {
  ensure(partition.staging.complete(), "chunks are merged once all are there");
  if (!partition.staging.read(chunk))
    return Error{Errc::corrupt, "a chunk that was kept aside is gone or damaged"};
  const auto decoded = decode_record(chunk);
  if (!decoded) return decoded.error();
  const auto* record = std::get_if<PullChunkRecord>(&*decoded);
  if (record == nullptr) return Error{Errc::corrupt, "what was kept aside is no chunk"};
  if (partition.staging.merged() == 0) partition.watch_sync();
  if (is(kRows, record->cursor)) {
    constexpr size_t kOwnBytesMax = 32 * kChunkBytes;
    const BytesView next = is(kRows, record->next) ? record->next.substr(1) : BytesView();
    if (!replayed && !partition.data().clock().empty() &&
        awaits_rows(partition, partition.staging.difference().equal, record->cursor.substr(1), next,
                    kOwnBytesMax))
      return Applied::reading;
    if (Status merged = apply_rows(partition, *record, batch); !merged) return merged.error();
  } else if (!replayed) {  // A replay skips the deltas, because each has its own log record.
    for (const Entry& entry : record->entries)
      if (!enter_(partition.id, as_possible_outcome(entry))) return Applied::later;
    // The log needs room for the record which says that this chunk is merged.
    if (!node_.store.has_reserve()) return Applied::later;
  }
  partition.unstage(batch);
  partition.request_ids.note_forgotten(record->ids_forgotten_ms);
  if (record->last) {
    partition.mark_committed(record->committed);
    partition.enter_epoch(record->entered);
    partition.note_logged_stamp(record->stamp);  // `batch` logs the timestamp.
    for (const auto& [key, dots] : record->journalled) partition.backlog.journalled.join(key, dots);
  }
  return record->last ? Applied::all : Applied::chunk;
}

Status Exchanges::apply_rows(Partition& partition, const PullChunkRecord& record, storage::Batch& batch) {
  const StagedChunks& staging = partition.staging;
  if (staging.merged() == 0) partition.data().begin_pull(staging.clock(), staging.difference());
  const bool more = is(kRows, record.next);
  const bool brings_updates = !partition.data().clock().covers(staging.clock());
  const crdt::Digest before = partition.data().digest();
  const uint64_t changes = partition.data().synced_changes();
  const uint64_t ranges = partition.data().ranges_merged();
  const bool is_sweeping = !partition.data().sweeps().empty();
  const auto received = partition.data().receive(
      record.cursor.substr(1), {Bytes(record.units), more ? Bytes(record.next.substr(1)) : Bytes()}, true);
  if (!received) {
    storage::Batch dropped;
    held_.rows.drain(dropped);
    return received.error();
  }
  held_.rows.drain(batch);
  partition.conflicts.begin_again(~staging.difference().equal, batch);
  const bool has_only_swept = is_sweeping && partition.data().synced_changes() == changes;
  const bool has_erased_range = partition.data().ranges_merged() != ranges;
  if (!brings_updates && (has_erased_range || (!has_only_swept && partition.data().digest() != before)))
    partition.changes.note_repair(node_.data_time_ms());
  if (*received && staging.difference().had.empty())
    fetched_in_full_[partition.id] = work_.counted.partitions_lost;
  if (*received) partition.recount();
  return ok();
}

// -- Recovery

Status Exchanges::replay(Partition& partition, const PullChunkRecord& record) {
  if (!partition.staging.any()) return ok();
  storage::Batch batch;
  keep_aside(partition, record, to_bytes(record), batch);
  return journal_.commit_replayed(std::move(batch));
}

Status Exchanges::replay(Partition& partition, const PullAppliedRecord& /*record*/) {
  if (!partition.staging.complete()) return ok();
  storage::Batch batch;
  Bytes chunk;
  const auto applied = apply_next(partition, chunk, batch, true);
  if (!applied) return applied.error();
  if (*applied == Applied::all) partition.recount();
  return journal_.commit_replayed(std::move(batch));
}

Status Exchanges::replay(Partition& partition, const PullAbandonRecord& /*record*/) {
  storage::Batch batch;
  partition.staging.drop(batch);
  if (partition.data().pulling()) partition.changes.note_repair(node_.data_time_ms());
  partition.data().abandon_pull();
  partition.note_changed();
  held_.rows.drain(batch);
  partition.end_watches();
  return journal_.commit_replayed(std::move(batch));
}

Status Exchanges::replay(Partition& partition, const PullSourceRecord& record) {
  if (!partition.staging.any() || partition.staging.complete()) return ok();
  storage::Batch batch;
  note_source(partition, record, batch);
  return journal_.commit_replayed(std::move(batch));
}

void Exchanges::recovered(Partition& partition, storage::Batch& batch) {
  if (partition.staging.complete())
    applying_.insert(partition.id);
  else if (partition.staging.any() && !try_pause(partition))
    drop(partition, batch);
}

}  // namespace atolldb::region
