// Sends the deltas that follow the rows of a sync, or that take the place of the rows (rule 114).

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/repair/exchange.h"
#include "region/core/repair/exchange_cursor.h"

namespace atolldb::region {

// Another region that serves asks for a sync only if the stream cannot deliver, or if rows are smaller (rule
// 42).
bool Exchanges::may_use_backlog(const Partition& partition, NodeNumber to, const Pull& pull) const {
  if (pull.had.empty() || (!is_near(to) && pull.lost_start == 0) || canary("sync_ignores_backlog"))
    return false;
  // The rows of a sync that this node is merging have updates whose deltas it has not logged yet.
  if (partition.staging.complete()) return false;
  const Backlog& backlog = partition.backlog;
  const crdt::DotSet lacks = crdt::minus(partition.data().clock(), pull.had);
  if (lacks.empty() || !backlog.dots().covers(lacks)) return false;
  return backlog.bytes_between(backlog.first_outside(pull.had), backlog.end()) <=
         std::max<uint64_t>(bytes_of_rows(partition), kChunkBytes);
}

// Requires: the backlog has all of `lacks`.
void Exchanges::take_from_backlog(const Partition& partition, crdt::DotSet&& lacks, Serving& serving) {
  if (lacks.empty()) return;
  const Backlog& backlog = partition.backlog;
  serving.backlog_begin = backlog.first_outside(crdt::minus(backlog.dots(), lacks));
  serving.backlog_end = backlog.end();
  serving.backlog_at = backlog.at(serving.backlog_begin).at;
  serving.lacks = std::move(lacks);
}

std::optional<storage::LogPosition> Exchanges::first_needed_record() const {
  std::optional<storage::LogPosition> first;
  const auto need = [&first](storage::LogPosition at) { first = std::min(first.value_or(at), at); };
  for (const auto& [number, serving] : scans_) {
    const Partition* partition = wake_(serving.partition);
    if (partition != nullptr) need(partition->entered_deltas.oldest().value_or(node_.store.log_end()));
    if (!serving.lacks.empty()) need(serving.backlog_at);
  }
  return first;
}

// Adds the deltas of the first of these records to `out`, until the chunk is full.
Exchanges::Step Exchanges::read_deltas(const Partition& partition, Serving& serving,
                                       std::span<const storage::LogPosition> records, Chunk& out,
                                       Held& held) const {
  constexpr size_t kRecordsMin = 8, kRecordsMax = 4'096;
  // Small chunks of rows serve tests, but the deltas must still outpace the writes.
  const size_t bytes_max = std::min(kChunkBytes, 32 * node_.clears.sync_chunk_bytes);
  if (partition.backlog.awaits_disk(records)) return Step::reading;
  for (size_t bytes = 0; held.entries.size() < records.size() && bytes < bytes_max;) {
    const storage::LogPosition at = records[held.entries.size()];
    auto sendable = partition.backlog.read(at);
    if (!sendable) {
      const bool is_dropped = at < node_.store.log_begin();
      serving.failure.why = is_dropped ? PullGone::Why::log_lost : PullGone::Why::unresumable;
      serving.failure.log_bytes_needed = is_dropped ? node_.store.log_end().value - at.value : 0;
      return Step::failed;
    }
    bytes += sendable->record_bytes.size();
    held.entries.push_back(std::move(*sendable));
  }
  if (held.entries.size() < records.size() || records.size() == serving.records_ahead)
    serving.records_ahead = std::clamp(held.entries.size() * 5 / 4 + 1, kRecordsMin, kRecordsMax);
  // Other regions get only the deltas, without timestamps, request ids and decisions on conditional writes.
  for (const auto& sendable : held.entries)
    out.entries.push_back(serving.far ? Entry{{}, {}, sendable.record.delta} : sendable.entry());
  return Step::done;
}

// A delta that was logged again leaves at its last place, behind the updates that it has to follow.
Exchanges::Step Exchanges::fill_from_backlog(Partition& partition, Serving& serving, Chunk& out, Held& held) {
  constexpr uint64_t kPassedMax = 65'536;
  Backlog& backlog = partition.backlog;
  uint64_t next = sequence_of(out.cursor);
  if (next < serving.backlog_begin || next >= serving.backlog_end) return Step::failed;
  if (next < backlog.begin()) {
    if (serving.backlog_at < node_.store.log_begin())
      serving.failure = {.why = PullGone::Why::log_lost,
                         .log_bytes_needed = node_.store.log_end().value - serving.backlog_at.value};
    return Step::failed;
  }
  std::vector<uint64_t> sequences;
  std::vector<storage::LogPosition> records;
  for (const uint64_t end = std::min(serving.backlog_end, next + kPassedMax);
       next < end && records.size() < serving.records_ahead; ++next) {
    const Backlog::Entry entry = backlog.at(next);
    if (!serving.lacks.contains(entry.dot) || !backlog.is_newest(entry)) continue;
    sequences.push_back(next);
    records.push_back(entry.at);
  }
  const Step step = read_deltas(partition, serving, records, out, held);
  if (held.entries.size() < sequences.size()) next = sequences[held.entries.size()];
  if (step == Step::failed) backlog.lose(backlog.at(next));  // The next sync sends rows.
  held.next = entries_from(serving.entered, 0, next < serving.backlog_end ? next : 0);
  return step;
}

// Fills `out` with the deltas logged since the scan began. Another region or a future replica gets only the
// deltas that were logged before the last row was sent, because every update that it gets has to commit
// before the sync ends.
Exchanges::Step Exchanges::fill_entries(Partition& partition, Serving& serving, Chunk& out, Held& held) {
  const bool local = !serving.far;
  const EnteredDeltas& entered = partition.entered_deltas;
  uint64_t number = number_of(out.cursor);
  const uint64_t end = serving.outside ? serving.told_end : entered.end();
  if (!is(kEntries, out.cursor) || number < serving.entered || number > end) return Step::failed;
  std::vector<storage::LogPosition> records;
  while (number + records.size() < end && records.size() < serving.records_ahead)
    records.push_back(entered.at(number + records.size()));
  if (const Step step = read_deltas(partition, serving, records, out, held); step != Step::done) return step;
  number += held.entries.size();
  const uint64_t staged = staged_of(out.cursor);
  out.last = number == end && may_end(partition, serving);
  if (const uint64_t next = out.last ? add_staged(partition, staged, local, out, held) : 0; next != 0) {
    out.last = false;
    held.next = entries_from(number, next);
    return Step::done;
  }
  if (!out.last) held.next = entries_from(number, staged);
  return !out.last || !local || add_pending(partition, out) ? Step::done : Step::failed;
}

// Adds the next chunk of deltas that this node has received in another sync but not logged yet. The rows
// already include those updates, and logging them may have to wait for the very replica that is pulling.
// Returns the number of the following chunk, or 0 if no chunk is left.
uint64_t Exchanges::add_staged(const Partition& partition, uint64_t number, bool local, Chunk& out,
                               Held& held) {
  if (!partition.staging.complete()) return 0;
  const StagedChunks& staging = partition.staging;
  number = std::max<uint64_t>(number, staging.merged());
  if (number >= staging.staged()) return 0;
  if (!staging.read(held.staged, static_cast<uint32_t>(number - staging.merged()))) return 0;
  const auto record = decode_record(held.staged);
  const auto* chunk = record ? std::get_if<PullChunkRecord>(&*record) : nullptr;
  if (chunk == nullptr) return 0;  // apply_next() reports the error.
  for (const Entry& entry : chunk->entries)
    if (local || !entry.pending()) out.entries.push_back(local ? entry : Entry{{}, {}, entry.delta});
  return number + 1;
}

// Adds the unapplied conditional writes, which no row has yet. Returns false if they exceed one message.
bool Exchanges::add_pending(const Partition& partition, Chunk& out) {
  size_t bytes = 0;
  for (const auto& [dot, pending] : partition.conditional.pending()) {
    if (bytes > 0 && bytes + pending.bytes() > kPendingBytesMax) return false;
    bytes += pending.bytes();
    out.entries.push_back(pending.entry());
  }
  return true;
}

}  // namespace atolldb::region
