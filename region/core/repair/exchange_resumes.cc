// Resumes an interrupted sync (rule 115). The receiver keeps its chunks, and describes them to any replica of
// the sender's region. That replica scans the remaining rows, and takes the deltas since the first scan from
// its backlog. tests/model/resumed_sync_model.py is the executable specification.

#include <utility>

#include "crdt/base/canary.h"
#include "crdt/deltas/delta.h"
#include "crdt/rows/units_codec.h"
#include "region/core/repair/exchange.h"
#include "region/core/repair/exchange_cursor.h"

namespace atolldb::region {

// -- The receiver

bool Exchanges::try_pause(Partition& partition) {
  const ResumePoint* point = partition.staging.resume_point();
  if (point == nullptr || point->kept == 0 || canary("sync_never_resumes")) return false;
  paused_[partition.id] = node_.now.monotonic;
  return true;
}

void Exchanges::drop_paused(PartitionId partition, storage::Batch& batch) {
  if (paused_.erase(partition) > 0) drop(*wake_(partition), batch);
}

// The chunks go when no sender can resume them, when their updates have come otherwise, or when the disk is
// full.
void Exchanges::expire_paused() {
  if (paused_.empty() || !node_.store.has_reserve()) return;
  storage::Batch batch;
  for (auto at = paused_.begin(); at != paused_.end();) {
    const auto [id, since] = *at++;
    if (pulls_.contains(id)) continue;
    const Partition& partition = *wake_(id);
    const ResumePoint& point = *partition.staging.resume_point();
    const bool is_needless =
        (node_.own.standing == Standing::vote && partition.data().clock().covers(point.reached)) ||
        !node_.is_present(node_.region_of(point.from));
    const bool is_late = node_.now.monotonic - since > node_.clears.sync_resumed_within;
    if (!is_needless && !is_late && !node_.store.disk_full()) continue;
    if (!is_needless) note_restart(partition, point.from, is_late ? "interrupted" : "disk_full");
    drop_paused(id, batch);
  }
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
}

// The stored request ids fit only a sender of the same region.
void Exchanges::plan_resumption(const Partition& partition, Running& running) const {
  if (!paused_.contains(partition.id)) return;
  const ResumePoint& point = *partition.staging.resume_point();
  if (node_.region_of(point.from) != node_.region_of(running.from)) return;
  running.kind = PullKind::resume;
  running.cursor = point.cursor;
  running.id = 0;
  running.compared = {};
}

void Exchanges::describe_stored(const Partition& partition, const Running& running, Pull& pull) {
  const StagedChunks& staging = partition.staging;
  const ResumePoint* point = staging.resume_point();
  ensure(point != nullptr, "stored chunks stay while a pull asks to resume them");
  pull.had = staging.difference().had;
  pull.stored = {staging.clock(),
                 crdt::to_bytes(staging.difference().equal),
                 point->awaited,
                 point->reached,
                 crdt::join(partition.data().clock(), point->delivered),
                 running.unanswered};
}

void Exchanges::note_source(Partition& partition, const PullSourceRecord& record, storage::Batch& batch) {
  StagedChunks& staging = partition.staging;
  staging.rewind(batch);
  ResumePoint point = staging.resume_point() != nullptr
                          ? *staging.resume_point()
                          : ResumePoint{.awaited = record.awaited, .reached = staging.clock()};
  point.from = record.from;
  staging.keep(std::move(point), batch);
}

// The sender verifies a Merkle leaf when it has read the leaf's last row. Until then, the leaf's chunks may
// lack a row that the sender's disk has lost, so the resume point stays before those chunks.
void Exchanges::advance_resume_point(Partition& partition, const PullChunkRecord& record,
                                     storage::Batch& batch) {
  StagedChunks& staging = partition.staging;
  if (staging.resume_point() == nullptr) return;
  ResumePoint point = *staging.resume_point();
  if (is(kRows, record.cursor)) point.reached.join(crdt::clock_of_units(record.units));
  for (const Entry& entry : record.entries)
    if (const auto head = crdt::decode_head(entry.delta); head && !entry.pending())
      point.delivered.insert(head->dot);
  point.reached.join(point.delivered);
  const auto leaf_at = [&](BytesView cursor) {
    return cursor.size() > 1 ? partition.data().digests().leaf_at(cursor.substr(1)) : 0;
  };
  if (!is(kRows, record.next)) {
    point.kept = staging.staged();
    point.cursor = kBehindRows;
  } else if (canary("unverified_chunks_kept")) {
    point.kept = staging.staged();
    point.cursor = record.next;
  } else if (leaf_at(record.next) > leaf_at(record.cursor)) {
    point.kept = staging.staged() - 1;
    point.cursor = record.cursor;
  }
  staging.keep(std::move(point), batch);
}

// Syncs of a few chunks begin again whenever a peer restarts, which is not worth a report.
void Exchanges::note_restart(const Partition& partition, NodeNumber from, const char* why,
                             uint64_t log_bytes_needed) {
  if (partition.staging.staged() < kLongSyncChunks) return;
  meter_.note_restart({node_.now.monotonic, partition.id, from, why, log_bytes_needed});
  node_.note(LogLevel::warn,
             "a sync begins again partition=" + std::to_string(raw(partition.id)) +
                 " peer=" + node_.name_of(from) + " why=" + why +
                 (log_bytes_needed > 0 ? " log_bytes_needed=" + std::to_string(log_bytes_needed) : ""));
}

// -- The sender

bool Exchanges::is_worth_resuming(const Partition& partition) const {
  return node_.compatibility.allows(Feature::resumed_syncs) &&
         bytes_of_rows(partition) >= kLongSyncChunks * node_.clears.sync_chunk_bytes;
}

// Returns nothing if no other scan could tell which updates the rows of a scan that begins now would show.
std::optional<crdt::DotSet> Exchanges::awaited_dots(const Partition& partition) {
  if (partition.staging.complete() || partition.data().has_rows_ahead()) return std::nullopt;
  return partition.data().awaited_dots();
}

// Updates that have overtaken each other usually are in order again within a moment. A very long sync waits
// for such a moment, because it could not be resumed once the overtaken updates have arrived.
bool Exchanges::awaits_resumable_start(const Partition& partition, const Pull& pull, Instant heard) const {
  constexpr size_t kChunksMin = 256;
  constexpr Duration kAwaitedAtMost = Duration::millis(500);  // The receiver asks again after a second.
  if (pull.kind != PullKind::ordinary || node_.now.monotonic - heard > kAwaitedAtMost ||
      !is_worth_resuming(partition) || bytes_of_rows(partition) < kChunksMin * node_.clears.sync_chunk_bytes)
    return false;
  const std::optional<crdt::DotSet> awaited = awaited_dots(partition);
  return awaited && !awaited->empty();
}

// Returns whether the obstacle to resuming is one that passes by itself, such as this replica's lag.
bool Exchanges::may_resume_soon(const Partition& partition, const Pull& pull) {
  const crdt::Replica& data = partition.data();
  return partition.staging.complete() || data.has_rows_ahead() || !data.clock().covers(pull.stored.reached);
}

// Returns why this replica cannot serve the pull in the way that it asks for, or `unsaid` if it can.
PullGone::Why Exchanges::refusal_of(const Partition& partition, const Pull& pull) {
  if (pull.kind == PullKind::ordinary) return PullGone::Why::unsaid;
  const crdt::DotSet& clock = partition.data().clock();
  crdt::DotSet lacks = crdt::minus(clock, pull.had);
  if (pull.kind == PullKind::resume) {
    const bool may_have_trimmed = is(kRows, pull.cursor) && clock.intersects(pull.stored.awaited);
    if (may_resume_soon(partition, pull) || (may_have_trimmed && !canary("resumed_after_trim")))
      return PullGone::Why::unresumable;
    lacks = crdt::minus(crdt::minus(clock, pull.stored.clock), pull.stored.known);
  }
  return partition.backlog.dots().covers(lacks) ? PullGone::Why::unsaid : PullGone::Why::log_lost;
}

}  // namespace atolldb::region
