#include "storage/tables/lmdb_runs.h"

#include <algorithm>

#include "storage/tables/lmdb_file.h"
#include "storage/tables/row_format.h"
#include "storage/tables/run_format.h"

namespace atolldb::storage {
namespace {

// Rows with values larger than this fill pages of their own: a run would only write them once more.
constexpr size_t kLargeRowBytes = 2048;

// There is place for 131,072 dirty pages. Beyond that LMDB writes some out ahead of the commit, but only
// those of the innermost transaction, and where that one is small and new it gives up: all is written again
// in a single one.
template <typename Write>
int nested_or_not(const Write& write) {
  const int rc = write(true);
  return rc == MDB_TXN_FULL ? write(false) : rc;
}

std::shared_ptr<const Memtable> joined(const std::shared_ptr<const Memtable>& older, const Memtable& newer) {
  static const Memtable kNothing;
  return std::make_shared<const Memtable>(Memtable::merged(older ? *older : kNothing, newer));
}

// Erasing consecutive entries writes few pages, so a step erases more entries than it would write.
constexpr size_t kErasedPerWrittenRow = 8;

// Returns as much of the ranges, beginning at `from`, as one step may erase. A range can hold a partition of
// many gigabytes, and no checkpoint can be written during a step.
ErasureStep plan_erasure(MDB_env* env, MDB_dbi table, const Memtable::Ranges& ranges, const Bytes& from,
                         Load step) {
  ErasureStep out;
  ReadTxn at(env);
  size_t entries = 0;
  for (const auto& [first, end] : ranges) {
    if (end <= from) continue;
    const Bytes& begin = std::max(first, from);
    for (int rc = at.seek(table, begin); rc == 0 && at.key() < end; rc = at.next()) {
      const BytesView key = at.key().substr(0, at.key().size() - kChunkNumberBytes);
      if (++entries <= step.rows * kErasedPerWrittenRow || key <= begin) continue;
      out.ranges.emplace(begin, key);
      out.next = Bytes(key);
      return out;
    }
    out.ranges.emplace(begin, end);
  }
  return out;
}

}  // namespace

LmdbRuns::Layers LmdbRuns::layers() const {
  const std::lock_guard lock(mutex_);
  return layers_;
}

size_t LmdbRuns::bytes() const {
  const Layers layers = this->layers();
  return (layers.newer ? layers.newer->bytes() : 0) + (layers.older ? layers.older->bytes() : 0);
}

void LmdbRuns::publish(std::shared_ptr<const Memtable> newer, std::shared_ptr<const Memtable> older) {
  Layers layers{std::move(newer), std::move(older)};
  const std::lock_guard lock(mutex_);
  std::swap(layers_, layers);
}

int LmdbRuns::load(MDB_txn* reader, CheckpointState&& state) {
  state_ = std::move(state);
  Layers found;
  int rc = load(reader, tables_.runs[(state_.generation + 1) % 2], state_.merging, found.older);
  if (rc == 0) rc = load(reader, tables_.runs[state_.generation % 2], state_.runs, found.newer);
  if (rc == 0) publish(std::move(found.newer), std::move(found.older));
  return rc;
}

int LmdbRuns::load(MDB_txn* reader, MDB_dbi table, uint32_t runs, std::shared_ptr<const Memtable>& into) {
  RunReader reading;
  const auto end_run = [&] {
    std::vector<Batch::Range> damaged;
    const Memtable rows = std::exchange(reading, {}).finish(damaged);
    // What a run erases was there before it; its own rows are above that.
    for (const auto& [from, to] : rows.ranges()) subtract(state_.damaged, from, to);
    for (const auto& [from, to] : damaged) subtract(state_.damaged, from, to);
    state_.damaged.insert(state_.damaged.end(), damaged.begin(), damaged.end());
    into = joined(into, rows);
  };
  uint32_t open = 0;
  const int rc = visit_runs(reader, table, runs, [&](uint32_t run, const MDB_val& key, const MDB_val& data) {
    if (run != std::exchange(open, run)) end_run();
    const auto row = decode_row(to_view(key), to_view(data));
    reading.read(row ? std::optional(row->payload) : std::nullopt);
  });
  if (rc == 0 && runs > 0) end_run();
  return rc;
}

int LmdbRuns::write(const MemtablePair& changes, LogPosition position) {
  const bool above = layers_.newer || layers_.older;
  const bool large = changes.rows.bytes() > kLargeRowBytes * changes.rows.size();
  const bool as_run =
      changes.rows.size() > 0 &&
      (above || !large || plan_erasure(env_, tables_.rows(), changes.rows.ranges(), {}, kMergeStep).next);
  CheckpointState next = state_;
  next.position = position;
  next.runs += as_run ? 1 : 0;
  for (const auto& [from, to] : changes.rows.ranges()) subtract(next.damaged, from, to);
  const int rc = nested_or_not(
      [&](bool nesting) { return write_checkpoint(env_, tables_, changes, next, as_run, nesting); });
  if (rc != 0) return rc;
  state_ = std::move(next);
  if (!layers_.newer) writes_before_newer_ = writes_;
  ++writes_;
  if (as_run)
    publish(joined(layers_.newer, changes.rows), layers_.older);
  else
    observer_({Table::Part::rows, changes.rows.ranges(), changes.rows.begin(), changes.rows.end()});
  observer_({Table::Part::meta, changes.meta.ranges(), changes.meta.begin(), changes.meta.end()});
  return 0;
}

// The merge is behind if the newer generation has filled a larger share of its second half than is merged.
bool LmdbRuns::is_merge_behind() const {
  if (!layers_.older) return false;
  const size_t half = bytes_max_ / 2;
  return fills(half + half * merged_rows_ / std::max<size_t>(layers_.older->size(), 1));
}

int LmdbRuns::merge() {
  if (!layers_.older) {
    if (!layers_.newer) return 0;
    ++state_.generation;
    writes_before_older_ = writes_before_newer_;
    state_.merging = std::exchange(state_.runs, 0);
    publish(nullptr, layers_.newer);
  }
  if (!merged_) merged_ = layers_.older->begin();
  const ErasureStep erasure =
      erases_from_ ? plan_erasure(env_, tables_.rows(), layers_.older->ranges(), *erases_from_, step_)
                   : ErasureStep();
  CheckpointState next;
  Memtable::Iterator at = *merged_;
  const int rc = nested_or_not([&](bool nesting) {
    next = state_;
    at = *merged_;
    return merge_rows(env_, tables_, *layers_.older, erasure, at, step_, next, nesting);
  });
  // On a full disk any commit helps: the next one has the pages that the last one freed.
  step_ =
      rc == 0 ? kMergeStep : Load{std::max<size_t>(step_.rows / 2, 1), std::max<size_t>(step_.bytes / 2, 1)};
  if (rc != 0) return rc;
  state_ = std::move(next);
  observer_({Table::Part::rows, erasure.ranges, *merged_, at});
  erases_from_ = erasure.next;
  for (; *merged_ != at; ++*merged_) ++merged_rows_;
  if (state_.merging > 0) return 0;
  merged_.reset();
  merged_rows_ = 0;
  erases_from_ = Bytes();
  publish(layers_.newer, nullptr);
  return 0;
}

}  // namespace atolldb::storage
