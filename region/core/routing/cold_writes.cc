#include "region/core/routing/cold_writes.h"

#include <algorithm>
#include <utility>

#include "region/core/state/patience.h"

namespace atolldb::region {

namespace {
// Only the first requests fetch their keys, because the store takes a limited number at a time.
constexpr size_t kFetchingJobsMax = 512;
// After this time a request goes on, and the event loop reads its rows. It would otherwise time out.
constexpr Duration kColdWriteWaitMax = Duration::millis(250);
constexpr size_t kColdJobsOfTurnMax = 16;
}  // namespace

uint64_t ColdWrites::source_of(const Job& job) {
  return is_ordered(job) ? connection_of(job) : raw(job.to.via);
}

void ColdWrites::add(Job&& job) {
  if (!admit_waiting(node_, work_, job)) return;
  job.parked_for = Placed::on_disk;
  job.to.trace.wait_for(slow::Cause::page_fault, node_.now.monotonic);
  if (jobs_.size() < kFetchingJobsMax) fetch(job);
  ++of_source_[source_of(job)];
  jobs_.push_back(std::move(job));
}

void ColdWrites::release(const std::function<void(Job&&)>& start) {
  const Instant now = node_.now.monotonic;
  is_behind_ = false;
  for (size_t cold = 0; !jobs_.empty();) {
    if (fetch(jobs_.front())) {
      if (now < jobs_.front().to.trace.arrived + kColdWriteWaitMax) return;
      is_behind_ = ++cold > kColdJobsOfTurnMax;
      if (is_behind_) return;
    }
    Job job = std::move(jobs_.front());
    jobs_.pop_front();
    if (const auto count = of_source_.find(source_of(job)); --count->second == 0) of_source_.erase(count);
    forget_waiting(work_, job);
    if (jobs_.size() >= kFetchingJobsMax) fetch(jobs_[kFetchingJobsMax - 1]);
    job.parked_for = Placed::nobody;
    if (now < std::min(job.deadline, latest_start(job.request, job.to, job.deadline, node_.peers.distance())))
      start(std::move(job));
    else
      reject(node_, work_, job.to, Errc::busy, kTimedOutOnDisk);
  }
}

}  // namespace atolldb::region
