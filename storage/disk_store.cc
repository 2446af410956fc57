#include "storage/disk_store.h"

#include <sys/eventfd.h>
#include <sys/random.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>

#include "storage/tables/lmdb_compactor.h"
#include "storage/tables/lmdb_table.h"
#include "storage/tables/log_fetch.h"

namespace atolldb::storage {
namespace {

constexpr unsigned kSideTreesFormat = 15;

Result<uint64_t> random_number() {
  uint64_t number = 0;
  if (::getrandom(&number, sizeof number, 0) != sizeof number) return system_error("getrandom", errno);
  return number;
}

Instant time_since_boot() {
  const std::chrono::nanoseconds since_boot = std::chrono::steady_clock::now().time_since_epoch();
  return Instant{since_boot.count()};
}

const char* name_of(Job job) {
  switch (job) {
    case Job::log:
      return "log";
    case Job::segments:
      return "segments";
    case Job::checkpoint:
      break;
  }
  return "checkpoint";
}

}  // namespace

Result<std::unique_ptr<DiskStore>> DiskStore::open(const DiskStoreOptions& options) {
  if (options.cluster.empty() || options.cluster.find_first_of(" \n\r\t") != std::string::npos)
    return Error{Errc::invalid,
                 "the cluster's digest has to be a printable word, found \"" + options.cluster + "\""};
  Result<Directory> directory = Directory::open(options.directory, {options.cluster, options.node});
  if (!directory) return directory.error();
  SidePolicy sides = options.sides;
  sides.is_allowed = [path = options.directory] { return has_directory_format(path, kSideTreesFormat); };
  auto table =
      LmdbTable::open(directory->rows_path(), {options.map_bytes, options.memtable_bytes, options.faults,
                                               options.defers_reserve, sides, options.summarize});
  if (!table) return table.error();
  const Result<uint64_t> incarnation = random_number();
  if (!incarnation) return incarnation.error();
  const int bell = ::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
  if (bell < 0) return system_error("eventfd", errno);
  LmdbTable& lmdb = **table;
  Parts parts{std::make_unique<PosixFiles>(options.faults), directory->log_path(), std::move(*table),
              *incarnation};
  return std::unique_ptr<DiskStore>(
      new DiskStore(options, std::move(*directory), std::move(parts), lmdb, bell));
}

DiskStore::DiskStore(const DiskStoreOptions& options, Directory&& directory, Parts&& parts, LmdbTable& table,
                     int bell)
    : LoggedStore(options, std::move(parts)),
      directory_(std::move(directory)),
      lmdb_(table),
      bell_(bell),
      prefetcher_(std::make_unique<Prefetcher>(
          [&table](BytesView head, Detail detail) { table.touch(head, detail); }, [this] { notify(); },
          [&table](BytesView head, Detail detail) { return table.is_in_memory(head, detail); })),
      scans_(std::make_unique<ScanPrefetcher>([this] { notify(); })) {}

// The pool outlives the log, which may need a segment for what is left to write.
DiskStore::~DiskStore() {
  prefetcher_.reset();
  scans_.reset();
  if (recovered()) {
    for (const Job job : {Job::checkpoint, Job::log, Job::segments}) {
      worker(job).stop();
      thread(job).join();
    }
  }
  ::close(bell_);
}

Status DiskStore::recover(const RecordVisitor& old, const RecordVisitor& apply, LogRange known) {
  if (Status recovered = LoggedStore::recover(old, apply, known); !recovered) return recovered;
  for (const Job job : kJobs)
    threads_[static_cast<size_t>(job)] =
        std::make_unique<WorkerThread>(worker(job), name_of(job), job == Job::log);
  for (const Job job : kJobs) thread(job).start();
  return ok();
}

// While large values are rare, a full fetch costs no more, and also serves a later read of the key.
bool DiskStore::prefetch(BytesView key_head, Detail detail) const {
  return prefetcher_->fetch(key_head, has_large_values_ ? detail : Detail::rows);
}

bool DiskStore::read_ahead(ScanStep&& step) const {
  constexpr auto kSource = ScanPrefetcher::Source::table;
  if (step.ranges.empty() || !scans_->check_cold(kSource)) return false;
  return scans_->fetch(kSource, id_of_step(step), time_since_boot(),
                       [&] { return lmdb_.plan_fetch(std::move(step)); });
}

bool DiskStore::read_log_ahead(std::span<const LogPosition> records) const {
  constexpr auto kSource = ScanPrefetcher::Source::log;
  if (records.empty() || !recovered() || !scans_->check_cold(kSource)) return false;
  return scans_->fetch(kSource, id_of_step(records), time_since_boot(), [&] {
    std::vector<LogPlace> places;
    for (const LogPosition record : records)
      if (std::optional<LogPlace> place = locate_log(record)) places.push_back(std::move(*place));
    return places.empty() ? nullptr : std::make_unique<LogFetch>(std::move(places));
  });
}

// The loop calls flush() or sync() in each of its iterations.
void DiskStore::end_turn() {
  prefetcher_->submit();
  constexpr uint32_t kTurnsBetweenCounts = 64;
  if (++turns_ % kTurnsBetweenCounts != 0) return;
  const Instant now = time_since_boot();
  prefetcher_->note_faults(now, major_faults_of_thread());
  has_large_values_ = lmdb_.has_many_large_values();
  merge_erasures(now);
}

// A few erasures in a memtable can stand for most of the data file. Without further writes they would never
// reach the tree, and their space would not count as reclaimable.
void DiskStore::merge_erasures(Instant now) {
  constexpr Duration kMergeErasuresEvery = Duration::seconds(60);
  constexpr uint64_t kLargeFileBytes = 256U << 20;
  if (!erasures_merged_at_) erasures_merged_at_ = now;
  if (now - *erasures_merged_at_ < kMergeErasuresEvery) return;
  erasures_merged_at_ = now;
  if (lmdb_.used_bytes() >= kLargeFileBytes && compaction().state != Compaction::State::running &&
      take_erasures())
    lmdb_.merge_soon(request_checkpoint());
}

Status DiskStore::begin_compaction() {
  lmdb_.merge_soon(request_checkpoint());
  lmdb_.compactor().begin();
  return ok();
}

void DiskStore::cancel_compaction() {
  lmdb_.compactor().cancel();
  wake(Job::checkpoint);
}

Compaction DiskStore::compaction() const { return lmdb_.compactor().progress(); }

void DiskStore::flush() {
  end_turn();
  LoggedStore::flush();
}

bool DiskStore::syncs_quickly() const { return is_worth_a_sync() && thread(Job::log).is_quick(); }

void DiskStore::sync() {
  end_turn();
  if (take_news()) thread(Job::log).run_here();
}

Events DiskStore::poll() {
  uint64_t rings;
  [[maybe_unused]] const ssize_t n = ::read(bell_, &rings, sizeof rings);
  Events events = LoggedStore::poll();
  events.prefetched = prefetcher_->take_finished();
  if (!scans_->is_idle() && scans_->take_finished(time_since_boot())) events.prefetched = true;
  return events;
}

Usage DiskStore::usage() const {
  Usage out = LoggedStore::usage();
  out.prefetches = prefetcher_->fetches();
  out.side_trees = lmdb_.side_trees();
  out.reclaimable_bytes = lmdb_.reclaimable_bytes();
  return out;
}

void DiskStore::wake(Job job) {
  if (const auto& thread = threads_[static_cast<size_t>(job)]) thread->wake();
}

void DiskStore::notify() {
  const uint64_t one = 1;
  // The write fails only if the counter is full, and then the descriptor is already readable.
  [[maybe_unused]] const ssize_t n = ::write(bell_, &one, sizeof one);
}

}  // namespace atolldb::storage
