#include "storage/logged_store.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/base/prng.h"
#include "storage/checkpointer.h"
#include "storage/interface/batch_check.h"
#include "storage/log/log_budget.h"
#include "storage/log/log_recovery.h"
#include "storage/log/log_writer.h"
#include "storage/log/segment_pool.h"
#include "storage/tables/backward_walk.h"
#include "storage/tables/merged_walk.h"
#include "storage/tables/run_format.h"

namespace atolldb::storage {
namespace {

constexpr uint64_t kSegmentBytesMin = 64u << 10;
// Startup replays the log since the last checkpoint. Many updates of few keys never fill a memtable, so this
// much log also triggers a checkpoint, which keeps the replay to a fraction of a second.
constexpr uint64_t kReplayBytesMax = 8u << 20;
// many_write_ is set when two consecutive syncs total kManyRecords, and is cleared below kFewRecords.
constexpr uint64_t kManyRecords = 12, kFewRecords = 4;
constexpr uint64_t kLittleBytes = 256u << 10;
// Passing so many erased entries takes about twice as long as jumping over an erased range.
constexpr size_t kGapEntriesMin = 16;
// These size the portions of throttled writes. A portion has at most half the rows of a merge step.
constexpr size_t kPortionsOfMemtable = 64, kPortionRowsMax = 4096, kSmallRowBytes = 128;
constexpr size_t kLogPortionsOfMemtable = 32;  // A write takes more space in the log than in the memtable.

LoggedStoreOptions sensible(LoggedStoreOptions options) {
  options.log_segment_bytes = std::max(options.log_segment_bytes, kSegmentBytesMin);
  return options;
}

}  // namespace

LoggedStore::LoggedStore(const LoggedStoreOptions& options, Parts&& parts)
    : options_(sensible(options)),
      files_(std::move(parts.files)),
      log_directory_(std::move(parts.log_directory)),
      incarnation_(parts.incarnation),
      table_(std::move(parts.table)),
      row_throttle_(
          std::min(kPortionRowsMax, options_.memtable_bytes / kPortionsOfMemtable / kSmallRowBytes)),
      byte_throttle_(options_.memtable_bytes / kPortionsOfMemtable),
      log_throttle_(options_.memtable_bytes / kLogPortionsOfMemtable),
      checkpoint_(table_->checkpoint()),
      rows_damaged_(table_->rows_damaged()) {
  plan_checkpoint();
}

LoggedStore::~LoggedStore() = default;

Status LoggedStore::recover(const RecordVisitor& old, const RecordVisitor& apply, LogRange known) {
  ensure(!recovered(), "recover() is called once");
  Result<RecoveredLog> found =
      recover_log(*files_, log_directory_, checkpoint_, incarnation_, old, apply, known);
  if (const auto error = table_->failed()) return *error;
  if (!found) return found.error();
  start(std::move(*found));
  return ok();
}

void LoggedStore::start(RecoveredLog&& found) {
  damaged_ = found.damaged;
  excess_bytes_ = active_.bytes();
  durable_ = {found.end};
  if (!found.kept.empty()) {
    held_ = LogPosition{};
    recovered_end_ = durable_;
  }
  SegmentPool::Options pool_options;
  pool_options.directory = log_directory_;
  pool_options.segment_bytes = options_.log_segment_bytes;
  pool_ = std::make_unique<SegmentPool>(pool_options, *files_, found.next_slot,
                                        SegmentPool::Hooks{[this] { wake(Job::segments); },
                                                           [this] {
                                                             wake(Job::log);
                                                             report_news();
                                                           }});
  for (SegmentFile& segment : found.unused) pool_->give_back(std::move(segment));
  LogWriter::Options log_options;
  log_options.incarnation = incarnation_;
  log_options.periodic = options_.durability == Durability::periodic;
  log_ = std::make_unique<LogWriter>(log_options, std::move(found.kept), found.end, found.next_sequence,
                                     *files_, *pool_,
                                     LogWriter::Hooks{[this] { wake(Job::log); },
                                                      [this] {
                                                        checkpointer_->handle_synced();
                                                        report_news();
                                                      }});
  checkpointer_ = std::make_unique<Checkpointer>(
      *log_, *table_, options_.memtable_bytes,
      Checkpointer::Hooks{[this] { wake(Job::checkpoint); }, [this] { report_news(); },
                          [this] { report_lack_of_space(); }});
  disk_full_ = !checkpointer_->has_reserve();
}

Worker& LoggedStore::worker(Job job) {
  ensure(recovered(), "there is background work after recover()");
  switch (job) {
    case Job::log:
      return *log_;
    case Job::segments:
      return *pool_;
    case Job::checkpoint:
      break;
  }
  return *checkpointer_;
}

std::optional<Error> LoggedStore::failed() const {
  if (const auto error = log_->failed()) return error;
  if (const auto error = pool_->failed()) return error;
  if (const auto error = table_->failed()) return error;
  return checkpointer_->failed();
}

bool LoggedStore::has_failed() const {
  if (!may_have_failed_) return false;
  may_have_failed_ = false;
  if (!failed()) return false;
  may_have_failed_ = true;
  return true;
}

void LoggedStore::report_news() {
  may_have_failed_ = true;
  notify();
}

// The checkpointer's thread calls this. Segments that are still being deleted may provide the space.
void LoggedStore::report_lack_of_space() {
  if (!is_log_long_ || pool_->is_releasing()) return;
  has_data_lacked_space_ = true;
  report_news();
}

// Returns whether the active memtable has reached the fraction part/parts of its size limit.
bool LoggedStore::filled(size_t part, size_t parts) const {
  return active_.bytes() * parts >= options_.memtable_bytes * part;
}

Result<std::vector<LogPosition>> LoggedStore::commit(Batch&& batch) {
  ensure(recovered() || !batch.has_records(), "records are committed after recover()");
  if (Status sound = check_batch(batch); !sound) return sound.error();
  if (recovered()) {
    if (has_failed()) return Error{Errc::io, failed()->message};
    if (disk_full_ && !batch.from_reserve && !batch.continues)
      return Error{Errc::full, "the disk is full: only what makes room is taken"};
    if (active_.bytes() >= 2 * options_.memtable_bytes + excess_bytes_ && !batch.continues)
      return Error{Errc::full, checkpointer_->has_room() ? "both memtables are full"
                                                         : "both memtables are full, and so is the disk"};
  }
  std::vector<LogPosition> positions;
  if (recovered()) positions = log_->append(batch);
  records_ += positions.size();
  const size_t bytes_before = active_.bytes();
  for (Batch::Range& range : batch.erased) {
    if (!rows_damaged_.empty()) subtract(rows_damaged_, range.from, range.to);
    active_.rows.erase_range(std::move(range.from), std::move(range.to));
  }
  has_erased_ |= !batch.erased.empty();
  for (Batch::Change& change : batch.rows) {
    has_erased_ |= !change.value;
    active_.rows.change(change.key, std::move(change.value), change.is_new);
  }
  for (Batch::Change& change : batch.meta) active_.meta.change(change.key, std::move(change.value));
  // A continued update must not use up the room that the caller has found for its next commit.
  if (batch.continues && active_.bytes() > bytes_before) excess_bytes_ += active_.bytes() - bytes_before;
  return positions;
}

std::span<const Memtable* const> LoggedStore::above(Table::Part part, Above& all) const {
  Memtable MemtablePair::*const own = part == Table::Part::rows ? &MemtablePair::rows : &MemtablePair::meta;
  size_t count = 0;
  all[count++] = &(active_.*own);
  if (frozen_) all[count++] = &((*frozen_).*own);
  if (part == Table::Part::rows)
    for (const Memtable* memtable : table_->above()) all[count++] = memtable;
  return {all.data(), count};
}

Found LoggedStore::find(BytesView key, Bytes& value, Table::Part part) {
  if (!rows_damaged_.empty() && part == Table::Part::rows && may_be_damaged(key, Bytes(key) + '\0'))
    return Found::damaged;
  Above all;
  for (const Memtable* memtable : above(part, all))
    if (const auto entry = memtable->find(key)) {
      if (entry->erased) return Found::no;
      value.assign(entry->value);
      return Found::yes;
    }
  const Found found = table_->get(part, key, value);
  if (found == Found::damaged && table_->failed()) report_news();
  return found;
}

BytesView LoggedStore::view_chunk(BytesView row_key, size_t& offset) {
  if (!rows_damaged_.empty()) return {};
  Above all;
  for (const Memtable* memtable : above(Table::Part::rows, all))
    if (const auto entry = memtable->find(row_key)) {
      offset = 0;
      return entry->erased ? BytesView() : entry->value;
    }
  return table_->view_chunk(row_key, offset);
}

bool LoggedStore::walk(BytesView from, BytesView to, const RowVisitor& visit, Steps* steps, Table::Part part,
                       Detail detail, RowKeyTest is_unneeded) {
  const BytesView head = part == Table::Part::rows ? common_key_head(from, to) : BytesView();
  Above all;
  const auto memtables = above(part, all);
  for (const Memtable* memtable : memtables) memtable->prefetch_filter(from);
  const bool uses_cache = !head.empty() && active_.rows.may_have_like(head);
  std::optional<RowCache::Cursor> cached = uses_cache ? cache_.find(from, to, checkpoints_) : std::nullopt;
  std::unique_ptr<Table::Cursor> base = cached ? nullptr : table_->cursor(part, head);
  RowCache::Rows checkpointed;
  // A walk within a walk must not replace the entry that the outer walk is reading.
  const bool fills_cache = uses_cache && !cached && walks_ == 0;
  if (fills_cache) checkpointed.begin(from, to);
  WalkFindings findings{.checkpointed = fills_cache ? &checkpointed : nullptr,
                        .unsaved = frozen_ ? 2U : 1U,
                        .detail = detail,
                        .is_unneeded = is_unneeded};
  Steps unbounded{SIZE_MAX, {}};
  Steps& own = steps != nullptr ? *steps : unbounded;
  const size_t before = own.left;
  ++walks_;
  const bool intact =
      cached ? merged_walk(memtables.first(findings.unsaved), *cached, from, to, visit, own, findings)
             : merged_walk(memtables, *base, from, to, visit, own, findings);
  --walks_;
  passed_ += before - own.left;
  if (!intact && table_->failed()) report_news();
  if (intact && findings.checkpointed != nullptr && findings.is_whole)
    cache_.insert(checkpointed, checkpoints_);
  if (intact) close(findings.widest, part);
  if (base) table_->recycle(part, std::move(base));
  return intact && !(part == Table::Part::rows && may_be_damaged(from, to));
}

bool LoggedStore::walk_back(BytesView from, BytesView to, const RowVisitor& visit) {
  Above all;
  const auto memtables = above(Table::Part::rows, all);
  std::unique_ptr<Table::Cursor> base = table_->cursor(Table::Part::rows, common_key_head(from, to));
  BackwardWalk backward(memtables, *base, from, to);
  ++walks_;
  const bool intact = backward.run(visit);
  --walks_;
  passed_ += backward.passed();
  if (!intact && table_->failed()) report_news();
  if (intact) close(backward.widest(), Table::Part::rows);
  table_->recycle(Table::Part::rows, std::move(base));
  return intact && !may_be_damaged(from, to);
}

// Replaces a run of tombstones by an erased range, which walks skip in one step. Each tombstone is therefore
// passed only a few times, however many a queue or a clear leaves behind.
void LoggedStore::close(const Gap& gap, Table::Part part) {
  const bool may_change = recovered() && walks_ == 0 && rows_damaged_.empty();
  if (gap.passed < kGapEntriesMin || !may_change) return;
  if (std::max(gap.from.key.size(), gap.to.key.size()) > kRowKeyBytesMax) return;  // from a client's cursor
  Memtable& newest = part == Table::Part::rows ? active_.rows : active_.meta;
  newest.erase_range(gap.from.bytes(), gap.to.bytes());
}

// Returns whether [from, to) overlaps a range of rows that failed its checksum.
bool LoggedStore::may_be_damaged(BytesView from, BytesView to) const {
  return std::any_of(rows_damaged_.begin(), rows_damaged_.end(),
                     [&](const Batch::Range& range) { return range.from < to && from < range.to; });
}

Found LoggedStore::get(BytesView row_key, Bytes& value) { return find(row_key, value, Table::Part::rows); }
Found LoggedStore::get_meta(BytesView key, Bytes& value) { return find(key, value, Table::Part::meta); }
bool LoggedStore::walk(BytesView from, BytesView to, const RowVisitor& visit, Steps* steps) {
  return walk(from, to, visit, steps, Table::Part::rows);
}
bool LoggedStore::skim(BytesView from, BytesView to, const RowVisitor& visit, Steps* steps, Detail detail,
                       RowKeyTest is_unneeded) {
  return walk(from, to, visit, steps, Table::Part::rows, detail, is_unneeded);
}
bool LoggedStore::walk_meta(BytesView from, BytesView to, const RowVisitor& visit, Steps* steps) {
  return walk(from, to, visit, steps, Table::Part::meta);
}

Result<Bytes> LoggedStore::read_log(LogPosition at) { return log_->read(at); }
std::optional<LogPlace> LoggedStore::locate_log(LogPosition at) const { return log_->locate(at); }
LogPosition LoggedStore::log_begin() const { return log_->begin(); }
LogPosition LoggedStore::log_end() const { return log_->end(); }

void LoggedStore::release_log(LogPosition keep_from) {
  released_ = std::max(released_, keep_from);
  drop_log();
}

void LoggedStore::hold_log(std::optional<LogPosition> from) {
  held_ = from;
  recovered_end_.reset();
  if (recovered()) drop_log();
}

LogBudget LoggedStore::log_budget() const {
  return {{.bytes_max = options_.log_bytes_max,
           .follows_disk = options_.log_follows_disk,
           .segment_bytes = options_.log_segment_bytes,
           .step_bytes = 2 * options_.memtable_bytes},
          pool_->disk_space(),
          log_->kept_bytes()};
}

bool LoggedStore::has_data_reserve() const {
  return checkpointer_->has_reserve() && checkpointer_->has_room();
}

// The data file does not say how much space it lacks. The log therefore gives up one step for each failed
// attempt, and only after the previous step has been deleted.
void LoggedStore::make_way_for_data() {
  log_->drop_to_size(log_budget().allowed_by_disk(), checkpoint_);
  if (has_data_lacked_space_.exchange(false) && !has_data_reserve() && !pool_->is_releasing())
    log_->drop_to_size(log_budget().allowed_without_reserve(), checkpoint_, LogWriter::Dropped::deleted);
  is_log_long_ = log_budget().is_long();
  pool_->watch_disk(is_log_long_);
}

void LoggedStore::drop_log() {
  log_->drop_below(std::min(released_, checkpoint_));
  const uint64_t limit = log_budget().limit();
  if (recovered_end_ && log_->end().value - recovered_end_->value > limit) held_.reset();
  log_->drop_to_size(limit, std::min(checkpoint_, held_.value_or(checkpoint_)));
  make_way_for_data();
  if (pool_->has_room()) return;
  // The disk is full, so the log shrinks. Unreachable peers then catch up from the rows instead.
  const uint64_t kept = log_->kept_bytes();
  log_->drop_to_size(kept - std::min(kept, options_.log_segment_bytes), checkpoint_);
}

// A checkpoint is due when the memtable is half full, or when the log has reached its bound. Staggering
// lowers or raises both thresholds by up to a fifth.
void LoggedStore::plan_checkpoint() {
  constexpr uint64_t kLeastPercent = 80, kMostPercent = 120;
  const uint64_t percent =
      options_.staggers_checkpoints
          ? kLeastPercent + Prng(incarnation_ + checkpoints_).below(kMostPercent - kLeastPercent + 1)
          : 100;
  checkpoint_due_bytes_ = (options_.memtable_bytes + 1) / 2 * percent / 100;
  checkpoint_due_log_bytes_ = std::min(options_.log_bytes_max / 2, kReplayBytesMax) * percent / 100;
}

bool LoggedStore::wants_checkpoint() const {
  const uint64_t log_bytes = log_->end().value - checkpoint_.value;
  if (frozen_) return false;
  if (checkpoints_ < requested_checkpoint_) return true;
  // On a full disk, a checkpoint may free the space of removed rows, and of the log that it covers.
  // Timestamps alone must not use up the last segment before that checkpoint is due.
  if (disk_full_ && (active_.bytes() > 0 || log_bytes > options_.log_segment_bytes / 4)) return true;
  return active_.bytes() >= checkpoint_due_bytes_ || log_bytes >= checkpoint_due_log_bytes_;
}

bool LoggedStore::begin_checkpoint(std::vector<Batch::Change>&& meta, std::vector<DeferredMeta>&& deferred) {
  if (frozen_ || failed()) return false;
  for (Batch::Change& change : meta) active_.meta.change(change.key, std::move(change.value));
  frozen_rows_ += active_.rows.size();
  frozen_ = std::make_shared<MemtablePair>(std::exchange(active_, {}));
  excess_bytes_ = 0;
  frozen_at_ = log_->end();
  request_sync(frozen_at_);
  checkpointer_->freeze(frozen_, std::move(deferred), frozen_at_);
  return true;
}

// Accepted records must fit into the log, or a checkpoint would wait for records that wait for it to free a
// segment. The threshold leaves room for one event's records, and for the unused end of a segment.
//
// Every write calls this, so the free space is cached until it is used up. Each loop iteration resets the
// cache, because unused segment ends and deleted segments reduce the space too.
bool LoggedStore::log_nearly_full(uint64_t parts) const {
  const uint64_t least = options_.log_segment_bytes / parts;
  const uint64_t end = log_->end().value;
  if (end + least <= log_space_until_) return false;
  log_space_until_ = end + log_->space();
  return end + least > log_space_until_;
}

Room LoggedStore::room() const {
  if (!log_->has_room() || has_failed()) return Room::none;
  if (!disk_full_) return filled(1, 1) || log_nearly_full(2) ? Room::none : Room::plenty;
  return filled(3, 2) || log_nearly_full(4) ? Room::none : Room::reserve;
}

bool LoggedStore::is_portion_used() const {
  return row_throttle_.holds_back(written_rows()) || byte_throttle_.holds_back(active_.bytes()) ||
         log_throttle_.holds_back(log_->end().value);
}

// At five eighths, even a staggered checkpoint is due, so the disk stays busy while background work waits.
Pressure LoggedStore::pressure() const {
  return {(frozen_ && !disk_full_ && filled(5, 8)) || LoggedStore::throttles(),
          static_cast<uint32_t>(options_.memtable_bytes / kLogPortionsOfMemtable), steps_waited_};
}

bool LoggedStore::secure_space(size_t record_bytes, IfNoSpace otherwise) {
  // room() leaves a quarter of a segment at least.
  if (record_bytes < options_.log_segment_bytes / 4 || !recovered()) return true;
  if (log_->secure(record_bytes)) return true;
  if (otherwise == IfNoSpace::wait) pool_->want(kSegmentHeaderBytes + record_extent(record_bytes));
  return false;
}

bool LoggedStore::disk_full(Room wanted) const {
  if (!checkpointer_->has_room()) return true;
  if (!disk_full_ || wanted == Room::plenty) return disk_full_;
  return !log_->has_room() || (log_nearly_full(4) && !frozen_ && !wants_checkpoint());
}

void LoggedStore::flush() {
  if (take_news()) wake(Job::log);
}

void LoggedStore::request_sync(LogPosition end) {
  if (recovered()) log_->request_sync(end);
}

bool LoggedStore::take_news() {
  log_space_until_ = 0;
  if (recovered()) log_->release_unused();
  if (!recovered() || !log_->take_news()) return false;
  many_write_ = records_ - told_before_ >= (many_write_ ? kFewRecords : kManyRecords);
  told_before_ = std::exchange(told_records_, records_);
  return true;
}

bool LoggedStore::is_worth_a_sync() const {
  return recovered() && options_.durability == Durability::strict && many_write_ &&
         log_->end().value - log_->durable().value <= kLittleBytes;
}

Events LoggedStore::poll() {
  flush();
  table_->end_read();
  Events events;
  if (checkpointer_->poll()) {
    frozen_.reset();
    checkpoint_ = frozen_at_;
    table_->end_read();
    ++checkpoints_;
    plan_checkpoint();
    events.checkpoint_done = true;
    drop_log();
  }
  const bool has_segments = pool_->has_room();
  disk_full_ = !has_segments || !checkpointer_->has_reserve();
  if (!has_segments)
    drop_log();
  else if (pool_->take_disk_news() || has_data_lacked_space_)
    make_way_for_data();
  const bool has_throttled = throttles();
  const uint64_t steps_behind = disk_full_ ? 0 : checkpointer_->steps_behind();
  steps_waited_ = disk_full_ ? 0 : checkpointer_->steps_waited();
  is_merge_slow_ = steps_behind > 0 || steps_waited_ > 0;
  row_throttle_.follow(steps_behind, written_rows());
  byte_throttle_.follow(steps_waited_, active_.bytes());
  log_throttle_.follow(canary("throttle_misses_pending") ? 0 : steps_waited_, log_->end().value);
  events.unthrottled = has_throttled && !throttles();
  events.failed = failed();
  if (events.failed)
    may_have_failed_ = true;
  else
    durable_ = log_->durable();
  events.durable = durable_;
  return events;
}

Usage LoggedStore::usage() const {
  Usage usage;
  usage.log_bytes = log_->kept_bytes();
  usage.log_bytes_max = log_budget().allowed(has_data_reserve());
  usage.memtable_bytes = active_.bytes() + (frozen_ ? frozen_->bytes() : 0) + table_->above_bytes();
  usage.map_bytes = table_->used_bytes();
  usage.records = records_;
  usage.syncs = log_->syncs();
  usage.checkpoints = checkpoints_;
  usage.passed = passed_;
  return usage;
}

}  // namespace atolldb::storage
