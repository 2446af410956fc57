#include "storage/tables/lmdb_runs.h"

#include <algorithm>

#include "storage/tables/lmdb_file.h"
#include "storage/tables/lmdb_side_sums.h"
#include "storage/tables/row_format.h"
#include "storage/tables/run_format.h"

namespace atolldb::storage {
namespace {

// Rows with values larger than this fill pages of their own: a run would only write them once more.
constexpr size_t kLargeRowBytes = 2048;

std::shared_ptr<const Memtable> joined(const std::shared_ptr<const Memtable>& older, const Memtable& newer) {
  static const Memtable kNothing;
  return std::make_shared<const Memtable>(Memtable::merged(older ? *older : kNothing, newer));
}

// The erased ranges of one merge step.
struct ErasureStep {
  Memtable::Ranges ranges;
  std::optional<Bytes> next;  // the key at which the next step continues, if there is more to erase
};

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
  Layers layers{std::move(newer), std::move(older), sides_.filters()};
  const std::lock_guard lock(mutex_);
  std::swap(layers_, layers);
}

int LmdbRuns::load(MDB_txn* reader, CheckpointState&& state) {
  state_ = std::move(state);
  Layers found;
  int rc = load(reader, tables_.runs[(state_.generation + 1) % 2], state_.merging, found.older);
  if (rc == 0) rc = load(reader, tables_.runs[state_.generation % 2], state_.runs, found.newer);
  if (rc == 0) rc = sides_.load();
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

// The two generations make room in memory for the filters.
size_t LmdbRuns::generation_bytes() const {
  return bytes_max_ - std::min(sides_.filter_bytes(), bytes_max_) / 2;
}

int LmdbRuns::commit(LmdbStep step, const LmdbSides::Plan& plan, CheckpointState next) {
  for (const auto& [table, changes] : plan) step.add(table, changes);
  prefetcher_.fetch(env_, step);
  const Memtable sums = plan_side_sums(env_, tables_, step);
  if (sums.size() > 0) step.add(tables_.filters, sums);
  writes_summaries_ = writes_summaries_ || (summarize_ != nullptr && allows_summaries_());
  for (TreeChanges& changes : step.trees)
    if (writes_summaries_ && changes.table == tables_.rows()) changes.summarize = summarize_;
  if (const int rc = write_step(env_, tables_, step, next); rc != 0) return rc;
  prefetcher_.end_step();
  state_ = std::move(next);
  for (const TreeChanges& changes : step.trees) observer_(changes);
  return 0;
}

int LmdbRuns::write(const MemtablePair& changes, LogPosition position) {
  const bool above = layers_.newer || layers_.older || (!sides_.is_empty() && !changes.rows.ranges().empty());
  const bool large = changes.rows.bytes() > kLargeRowBytes * changes.rows.size();
  const bool as_run =
      changes.rows.size() > 0 &&
      (above || !large || plan_erasure(env_, tables_.rows(), changes.rows.ranges(), {}, kMergeStep).next);
  CheckpointState next = state_;
  next.position = position;
  next.runs += as_run ? 1 : 0;
  for (const auto& [from, to] : changes.rows.ranges()) subtract(next.damaged, from, to);
  LmdbStep step;
  LmdbSides::Plan plan;
  if (as_run) {
    step.run = &changes.rows;
  } else {
    step.add(tables_.rows(), changes.rows);
    if (const int rc = sides_.route(changes.rows.begin(), changes.rows.end(), plan); rc != 0) return rc;
  }
  step.add(tables_.meta(), changes.meta);
  step.add(tables_.meta(), changes.deferred_meta);
  if (const int rc = commit(std::move(step), plan, std::move(next)); rc != 0) return rc;
  if (!layers_.newer) writes_before_newer_ = writes_;
  ++writes_;
  if (as_run) publish(joined(layers_.newer, changes.rows), layers_.older);
  return 0;
}

// The merge is behind if the newer generation has filled a larger share of its second half than is merged.
bool LmdbRuns::is_merge_behind() const {
  if (!layers_.older) return false;
  const size_t half = generation_bytes() / 2;
  return fills(half + half * merged_rows_ / std::max<size_t>(layers_.older->size(), 1));
}

int LmdbRuns::merge(bool has_room) {
  if (!layers_.older) {
    if (!layers_.newer) return 0;
    ++state_.generation;
    writes_before_older_ = writes_before_newer_;
    state_.merging = std::exchange(state_.runs, 0);
    publish(nullptr, layers_.newer);
  }
  const int rc = merge_step(has_room && step_.rows == kMergeStep.rows);
  // On a full disk any commit helps: the next one has the pages that the last one freed.
  step_ =
      rc == 0 ? kMergeStep : Load{std::max<size_t>(step_.rows / 2, 1), std::max<size_t>(step_.bytes / 2, 1)};
  if (rc != 0 || state_.merging > 0) return rc;
  sides_.end_generation();
  merged_.reset();
  merged_rows_ = 0;
  erases_from_ = Bytes();
  publish(layers_.newer, nullptr);
  return 0;
}

// Returns the key at which the next step continues, if any tree has more to erase.
std::optional<Bytes> LmdbRuns::plan_erasures(const Bytes& from, LmdbSides::Plan& plan) const {
  std::optional<Bytes> next;
  const auto add = [&](MDB_dbi table, const Memtable::Ranges& ranges, size_t rows) {
    const ErasureStep erasure = plan_erasure(env_, table, ranges, from, {.rows = rows});
    for (const auto& [first, end] : erasure.ranges) plan[table].erase_range(first, end);
    if (erasure.next && (!next || *erasure.next < *next)) next = erasure.next;
  };
  add(tables_.rows(), layers_.older->ranges(), step_.rows);
  const auto overlaps = sides_.overlaps(layers_.older->ranges(), from);
  for (const auto& [table, ranges] : overlaps) add(table, ranges, step_.rows / overlaps.size() + 1);
  return next;
}

// A reader may combine older filters with a newer snapshot. That is safe, because any row that those filters
// miss is still in the reader's generations or in the frozen memtable.
int LmdbRuns::merge_step(bool has_room) {
  const Memtable& generation = *layers_.older;
  if (!merged_) {
    const int rc = has_room ? sides_.begin_generation(generation, generation.bytes() >= bytes_max_ / 2) : 0;
    if (rc != 0) return rc;
    merged_ = generation.begin();
  }
  if (erases_from_) {  // The rows wait until all ranges are erased.
    LmdbSides::Plan erasures;
    std::optional<Bytes> rest = plan_erasures(*erases_from_, erasures);
    if (const int rc = erasures.empty() ? 0 : commit({}, erasures, state_); rc != 0) return rc;
    erases_from_ = std::move(rest);
    if (erases_from_) return 0;
  }
  Memtable::Iterator end = *merged_;
  size_t rows = 0;
  for (size_t bytes = 0; end != generation.end() && rows < step_.rows && bytes < step_.bytes; ++end, ++rows) {
    end.prefetch();
    bytes += (*end).value.size();
  }
  if (const int rc = has_room ? sides_.sweep(rows) : 0; rc != 0) return rc;
  LmdbSides::Plan plan;
  if (prefetcher_.is_cold()) prefetcher_.fetch(env_, sides_.searches_of_route(*merged_, end));
  if (const int rc = sides_.route(*merged_, end, plan); rc != 0) return rc;
  const Memtable::Ranges no_ranges;
  LmdbStep step;
  if (!sides_.has_open_tree()) step.trees.push_back({tables_.rows(), no_ranges, *merged_, end});
  CheckpointState next = state_;
  if (end == generation.end()) step.dropped_runs = std::exchange(next.merging, 0);
  if (const int rc = commit(std::move(step), plan, std::move(next)); rc != 0) return rc;
  merged_ = end;
  merged_rows_ += rows;
  return 0;
}

}  // namespace atolldb::storage
