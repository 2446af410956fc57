#include "storage/tables/prefetcher.h"

#include <pthread.h>

#include <algorithm>
#include <iterator>
#include <system_error>
#include <utility>

#include "storage/tables/fetch_threads.h"

namespace atolldb::storage {
namespace {

constexpr size_t kFetchesUnderWayMax = 4'096;
// The loop looks at all parked requests when it is woken, so busy threads report many keys at once.
constexpr size_t kFinishedPerWakeUp = 64;
constexpr size_t kRecentBuckets = 1U << 16;  // 2 MiB for 262,144 keys
constexpr uint32_t kRecentSeconds = 60;
constexpr Duration kFaultPeriod = Duration::seconds(1), kPrefetchingLasts = Duration::seconds(10);
// Rarer faults do not reach the 99th percentile, and cost less than handing requests to threads would.
constexpr uint64_t kFaultsInPeriodMin = 4, kRequestsPerFaultMax = 200;
// Prefetching ends early after this many fetches without a page fault, because the data is in memory.
constexpr uint64_t kNeedlessFetches = 1'000;
// With fewer new keys for each page that is read, the pages that a probe needs may be on the disk, too.
constexpr uint64_t kProbedKeysPerFaultMin = 2;
// Probes stop for this long if they have not kept the faults off the loop.
constexpr Duration kProbePause = Duration::seconds(60);

bool are_faults_frequent(uint64_t faults, uint64_t requests) {
  return faults >= kFaultsInPeriodMin && requests >= kFaultsInPeriodMin &&
         faults * kRequestsPerFaultMax >= requests;
}

uint64_t hash_of_head(BytesView head) { return std::hash<BytesView>()(head); }
uint32_t tag_of(uint64_t hash) { return static_cast<uint32_t>(hash >> 32); }

// Large values are read with madvise(), whose reads the kernel does not count as major faults.
uint64_t pages_read_by_thread() {
  const DiskReads reads = disk_reads_of_thread();
  return std::max(reads.faults, reads.pages);
}

}  // namespace

uint64_t major_faults_of_thread() { return disk_reads_of_thread().faults; }

Prefetcher::~Prefetcher() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  has_work_.notify_all();
  for (std::thread& thread : threads_) thread.join();
}

void Prefetcher::note_faults(Instant now, uint64_t loop_faults) {
  second_ = static_cast<uint32_t>(now.ns / 1'000'000'000) + 1;
  if (now - period_began_ >= kFaultPeriod) {
    const uint64_t total = loop_faults + thread_faults_.load(std::memory_order_relaxed);
    const uint64_t faults = total - std::exchange(faults_before_period_, total);
    const uint64_t requests = std::exchange(requests_in_period_, 0);
    const uint64_t fetches = fetches_ - std::exchange(fetches_before_period_, fetches_);
    fetches_per_fault_ = std::max<uint64_t>(1, fetches / std::max<uint64_t>(1, faults));
    period_began_ = now;
    if (fetches_per_fault_ >= kNeedlessFetches) on_until_ = now;
    if (are_faults_frequent(faults, requests)) on_until_ = now + kPrefetchingLasts;
    const uint64_t own_faults = loop_faults - std::exchange(loop_faults_before_period_, loop_faults);
    if (probes_ && are_faults_frequent(own_faults, requests)) no_probes_until_ = now + kProbePause;
    const uint64_t keys = fetches + std::exchange(probe_hits_in_period_, 0);
    probes_ = now >= no_probes_until_ && keys > faults * kProbedKeysPerFaultMin;
  }
  if (now < on_until_ && threads_.empty()) start_threads();
  is_on_ = now < on_until_ && !threads_.empty();
}

void Prefetcher::start_threads() {
  recent_.resize(kRecentBuckets);
  try {
    while (threads_.size() < kFetchThreads)
      ::pthread_setname_np(threads_.emplace_back([this] { work(); }).native_handle(), "prefetch");
  } catch (const std::system_error&) {
    if (threads_.empty()) on_until_ = period_began_;  // The system has no threads to give, so the loop reads.
  }
}

bool Prefetcher::fetch(BytesView head, Detail detail) {
  ++requests_in_period_;
  if (!is_on_) return false;
  uint64_t hash = hash_of_head(head);
  if (refresh(hash)) return false;
  if (detail == Detail::summaries) {
    hash ^= uint64_t{1} << 63;  // The same bucket remembers summaries under another tag.
    if (refresh(hash)) return false;
  }
  if (under_way_.contains(hash)) return true;
  if (under_way_.size() >= kFetchesUnderWayMax) return true;  // The request asks again when there is room.
  if (probes_ && probe_(head, detail)) {
    ++probe_hits_in_period_;
    remember(hash);
    return false;
  }
  under_way_.insert(hash);
  ++fetches_;
  unsubmitted_.push_back({Bytes(head), detail, hash});
  return true;
}

// Waking a thread costs more than fetching a key that is in memory. Therefore, only one thread is woken for
// each fault that these keys are expected to cause.
void Prefetcher::submit() {
  if (unsubmitted_.empty()) return;
  const size_t wanted = std::min(kFetchThreads, 1 + (unsubmitted_.size() - 1) / fetches_per_fault_);
  {
    const std::lock_guard lock(mutex_);
    std::ranges::move(unsubmitted_, std::back_inserter(waiting_));
  }
  unsubmitted_.clear();
  for (size_t woken = 0; woken < wanted; ++woken) has_work_.notify_one();
}

bool Prefetcher::take_finished() {
  if (under_way_.empty()) return false;
  std::unique_lock lock(mutex_);
  const std::vector<uint64_t> finished = std::exchange(finished_, {});
  has_notified_ = false;
  lock.unlock();
  for (const uint64_t hash : finished) {
    under_way_.erase(hash);
    remember(hash);
  }
  return !finished.empty();
}

// Returns whether the key is recent, and notes its use if so.
bool Prefetcher::refresh(uint64_t hash) {
  Bucket& bucket = recent_[hash % kRecentBuckets];
  for (Recent& recent : bucket) {
    if (recent.tag != tag_of(hash) || recent.second == 0 || second_ - recent.second > kRecentSeconds)
      continue;
    recent.second = second_;
    std::rotate(bucket.data(), &recent, &recent + 1);
    return true;
  }
  return false;
}

// A bucket is ordered by last use, newest first. The seconds alone can tie, and two keys of one request would
// then keep evicting each other.
void Prefetcher::remember(uint64_t hash) {
  Bucket& bucket = recent_[hash % kRecentBuckets];
  std::copy_backward(bucket.begin(), bucket.end() - 1, bucket.end());
  bucket.front() = {tag_of(hash), second_};
}

void Prefetcher::work() {
  uint64_t faults = pages_read_by_thread();
  std::unique_lock lock(mutex_);
  while (true) {
    has_work_.wait(lock, [this] { return stopping_ || !waiting_.empty(); });
    if (stopping_) return;
    const Fetch next = std::move(waiting_.front());
    waiting_.pop_front();
    lock.unlock();
    touch_(next.head, next.detail);
    lock.lock();
    finished_.push_back(next.hash);
    if (!waiting_.empty() && finished_.size() < kFinishedPerWakeUp) continue;
    if (std::exchange(has_notified_, true)) continue;
    lock.unlock();
    notify_();
    const uint64_t before = std::exchange(faults, pages_read_by_thread());
    thread_faults_.fetch_add(faults - before, std::memory_order_relaxed);
    lock.lock();
  }
}

}  // namespace atolldb::storage
