#include "storage/tables/scan_prefetcher.h"

#include <pthread.h>

#include <algorithm>
#include <system_error>
#include <utility>

#include "storage/files/thread_priority.h"

namespace atolldb::storage {
namespace {

constexpr size_t kStepBuckets = 4'096, kStepsUnderWayMax = 1'024;
constexpr Duration kFetchedStepKept = Duration::seconds(30), kUsedStepKept = Duration::seconds(3);
// A source is warm again after both. The time keeps a quick, warm scan from deciding for a slow, cold one.
constexpr uint32_t kQuietSteps = 64;
constexpr Duration kQuietTime = Duration::seconds(1);

}  // namespace

ScanPrefetcher::~ScanPrefetcher() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  has_work_.notify_all();
  for (std::thread& thread : threads_) thread.join();
}

// The table is mapped, so its reads are page faults. The log accounts for the other reads.
bool ScanPrefetcher::check_cold(Source source) {
  Temperature& temperature = temperatures_[static_cast<size_t>(source)];
  if (temperature.is_cold) return true;
  const DiskReads now = reads_(), before = std::exchange(temperature.of_loop, now);
  const uint64_t faults = now.faults - before.faults;
  const bool has_read = source == Source::table ? faults > 0 : now.pages - before.pages > faults;
  temperature.is_cold = has_read && start_threads();
  return temperature.is_cold;
}

// Returns false if the system has no threads to give. The loop then reads by itself.
bool ScanPrefetcher::start_threads() {
  buckets_.resize(kStepBuckets);
  try {
    while (threads_.size() < kFetchThreads)
      ::pthread_setname_np(threads_.emplace_back([this] { work(); }).native_handle(), "read-ahead");
  } catch (const std::system_error&) {
    return !threads_.empty();
  }
  return true;
}

bool ScanPrefetcher::fetch(Source source, uint64_t id, Instant now, const MakeFetch& make) {
  Slot* spare = nullptr;
  for (Slot& slot : buckets_[id % kStepBuckets]) {
    if (slot.id == id && now < slot.until) {
      if (slot.state == Slot::State::fetched) slot = {id, now + kUsedStepKept, Slot::State::used};
      return slot.state == Slot::State::fetching;
    }
    const bool is_spare = now >= slot.until || slot.state == Slot::State::used;
    if (is_spare && (spare == nullptr || slot.until < spare->until)) spare = &slot;
  }
  if (spare == nullptr || under_way_ >= kStepsUnderWayMax) return false;
  std::unique_ptr<StepFetch> made = make();
  if (!made) return false;
  *spare = {id, Instant::never(), Slot::State::fetching};
  submit(source, *spare, std::move(made));
  return true;
}

void ScanPrefetcher::submit(Source source, Slot& slot, std::unique_ptr<StepFetch> fetch) {
  const size_t threads = std::clamp<size_t>(fetch->parts(), 1, threads_.size());
  const auto step = std::make_shared<Step>();
  step->fetch = std::move(fetch);
  step->slot = &slot;
  step->source = source;
  step->threads_left = threads;
  ++under_way_;
  {
    const std::lock_guard lock(mutex_);
    waiting_.insert(waiting_.end(), threads, step);
  }
  has_work_.notify_one();  // Each thread wakes the next, which spares the loop those system calls.
}

bool ScanPrefetcher::take_finished(Instant now) {
  std::unique_lock lock(mutex_);
  const std::vector<std::shared_ptr<Step>> finished = std::exchange(finished_, {});
  lock.unlock();
  under_way_ -= finished.size();
  for (const auto& step : finished) {
    *step->slot = {step->slot->id, now + kFetchedStepKept, Slot::State::fetched};
    note_step(temperatures_[static_cast<size_t>(step->source)], step->has_read, now);
  }
  return !finished.empty();
}

void ScanPrefetcher::note_step(Temperature& temperature, bool has_read, Instant now) {
  if (has_read) {
    temperature.quiet_steps = 0;
    temperature.is_cold = true;
    return;
  }
  if (temperature.quiet_steps++ == 0) temperature.quiet_since = now;
  if (temperature.quiet_steps >= kQuietSteps && now - temperature.quiet_since >= kQuietTime)
    temperature = {.of_loop = reads_(), .quiet_since = now};
}

// Returns true if this thread was the last one, and has finished the step.
bool ScanPrefetcher::take_part(Step& step) const {
  const DiskReads before = reads_();
  step.fetch->read_parts();
  if (reads_() != before) step.has_read = true;
  if (--step.threads_left > 0) return false;
  step.fetch->finish();
  step.fetch.reset();
  if (reads_() != before) step.has_read = true;
  return true;
}

void ScanPrefetcher::work() {
  run_in_background();
  std::unique_lock lock(mutex_);
  while (true) {
    has_work_.wait(lock, [this] { return stopping_ || !waiting_.empty(); });
    if (stopping_) return;
    std::shared_ptr<Step> step = std::move(waiting_.front());
    waiting_.pop_front();
    const bool has_more = !waiting_.empty();
    lock.unlock();
    if (has_more) has_work_.notify_one();
    const bool has_finished = take_part(*step);
    lock.lock();
    if (!has_finished) continue;
    finished_.push_back(std::move(step));
    if (finished_.size() > 1) continue;  // The loop has been woken for the first one.
    lock.unlock();
    notify_();
    lock.lock();
  }
}

}  // namespace atolldb::storage
