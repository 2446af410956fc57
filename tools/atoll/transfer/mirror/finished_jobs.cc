#include "tools/atoll/transfer/mirror/finished_jobs.h"

#include <algorithm>
#include <utility>

namespace atolldb::tools::migration {
namespace {

constexpr uint64_t kJobPeriodMs = LossLedger::kYouthMs;
constexpr uint64_t kExcusesPerJob = 3;  // One of these is for the job's own key.
constexpr size_t kJobEntriesMax = 100'000;

}  // namespace

void FinishedJobs::note_items(KeyView key, std::vector<Id> ids, uint64_t now_ms) {
  std::ranges::sort(ids);
  if (const auto earlier = queues_.extract(KeyHash()(key))) {
    queued_ -= earlier.mapped().size();
    if (ids.empty()) return;
    for (const Id id : earlier.mapped()) {
      advance(now_ms);
      if (!std::ranges::binary_search(ids, id)) note_dequeued(id);
    }
  }
  if (ids.size() < kLostKeysMin) return;
  // The queues that are in use come back with their next change.
  if (queued_ + ids.size() > kQueuedMax) {
    queues_.clear();
    queued_ = 0;
  }
  queued_ += ids.size();
  queues_.emplace(KeyHash()(key), std::move(ids));
}

void FinishedJobs::note_dequeued(Id id) {
  for (Period& period : periods_)
    if (const auto job = period.lost.extract(id)) return excuse(job.mapped(), true);
  periods_.front().dequeued.insert(id);
}

// Many families count from 1, so a departure stands for only one key.
bool FinishedJobs::match(KeyView key, Family family) {
  const Id id = id_of(key.bytes());
  if (periods_.front().dequeued.erase(id) + periods_.back().dequeued.erase(id) > 0) return true;
  periods_.front().lost[id] = family;
  return false;
}

void FinishedJobs::note_removal(KeyView key, uint64_t now_ms) {
  advance(now_ms);
  match(key, kUncounted);
}

void FinishedJobs::note_loss(KeyView key, uint64_t end, uint64_t now_ms) {
  advance(now_ms);
  const KeyView stem(key.bytes().substr(0, key.bytes().rfind(':') + 1), key.database());
  const Family family = KeyHash()(stem) << 1 | (end == kPermanent ? 1 : 0);
  ++unexcused_[family];
  excuse(family, match(key, family));
}

void FinishedJobs::excuse(Family family, bool has_finished_job) {
  if (has_finished_job) periods_.front().excuses[family] += kExcusesPerJob;
  uint64_t& unexcused = unexcused_[family];
  for (Period* period : {&periods_.back(), &periods_.front()}) {
    const auto excuses = period->excuses.find(family);
    if (excuses == period->excuses.end()) continue;
    const uint64_t keys = std::min(unexcused, excuses->second);
    unexcused -= keys;
    excuses->second -= keys;
    ledger_.excuse(keys, (family & 1) != 0);
  }
}

void FinishedJobs::advance(uint64_t now_ms) {
  if (unexcused_.size() > kJobEntriesMax) unexcused_.clear();
  Period& present = periods_.front();
  const uint64_t age_ms = now_ms - period_began_ms_;
  if (age_ms < kJobPeriodMs &&
      present.dequeued.size() + present.lost.size() + present.excuses.size() < kJobEntriesMax)
    return;
  periods_.back() = std::exchange(present, {});
  if (age_ms >= 2 * kJobPeriodMs) periods_.back() = {};
  period_began_ms_ = now_ms;
}

}  // namespace atolldb::tools::migration
