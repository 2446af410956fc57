#include "tests/sim/observed_store.h"

#include <utility>

#include "crdt/base/prng.h"
#include "crdt/rows/row_key.h"
#include "storage/tables/step_fetch.h"

namespace atolldb::sim {

Status ObservedStore::recover(const RecordVisitor& old, const RecordVisitor& apply, storage::LogRange known) {
  if (facts_) facts_->begin(machine_, disk_, checkpoint_at_start_);
  const auto observed = [&](storage::LogPosition at, BytesView record) {
    if (facts_) facts_->recovered(machine_, at, record);
    return apply(at, record);
  };
  Status recovered = inner_->recover(old, observed, known);
  recovered_ = true;
  if (recovered && facts_) facts_->recovery_ended(machine_);
  return recovered;
}

Result<std::vector<storage::LogPosition>> ObservedStore::commit(storage::Batch&& batch) {
  if (recovered_)
    for (const auto& change : batch.rows)
      if (const auto parts = crdt::parse_row_key(change.key);
          parts && parts->name.tag == crdt::RowTag::journal && change.value)
        probes_.hit(Probe::journal_row_written);
  if (batch.from_reserve && !batch.rows.empty() && inner_->room() == storage::Room::reserve)
    probes_.hit(Probe::removed_from_reserve);
  if (!facts_) return inner_->commit(std::move(batch));
  std::vector<Bytes> records = batch.records;
  if (!batch.shared_record.empty()) records.emplace_back(batch.shared_record);
  auto positions = inner_->commit(std::move(batch));
  if (positions)
    for (size_t i = 0; i < positions->size(); ++i)
      facts_->committed(truth_, machine_, (*positions)[i], records[i]);
  return positions;
}

bool ObservedStore::begin_checkpoint(std::vector<storage::Batch::Change>&& meta,
                                     std::vector<storage::DeferredMeta>&& deferred) {
  const storage::LogPosition at = inner_->log_end();
  if (!inner_->begin_checkpoint(std::move(meta), std::move(deferred))) return false;
  if (facts_) facts_->checkpoint_began(machine_, at);
  return true;
}

void ObservedStore::delay_scans(uint64_t seed) {
  if (Prng(~seed).chance(1, 4)) delay_seed_ = seed;
}

bool ObservedStore::read_ahead(storage::ScanStep&& step) const {
  return delay_seed_ && !step.ranges.empty() && delay(storage::id_of_step(step));
}

bool ObservedStore::read_log_ahead(std::span<const storage::LogPosition> records) const {
  return delay_seed_ && !records.empty() && delay(storage::id_of_step(records));
}

// Half of all steps wait once or twice.
bool ObservedStore::delay(uint64_t step) const {
  constexpr size_t kRememberedStepsMax = 1U << 16;
  const uint64_t waits = Prng(step ^ delay_seed_.value_or(0)).below(4);
  if (waits == 0 || waits > 2) return false;
  if (waits_.size() >= kRememberedStepsMax) waits_.clear();
  if (waits_[step]++ >= waits) return false;
  has_delayed_ = true;
  return true;
}

storage::Events ObservedStore::poll() {
  storage::Events events = inner_->poll();
  if (std::exchange(has_delayed_, false)) events.prefetched = true;
  if (facts_ && !events.failed) facts_->durable(machine_, events.durable);
  if (facts_ && events.checkpoint_done) facts_->checkpoint_done(machine_);
  return events;
}

}  // namespace atolldb::sim
