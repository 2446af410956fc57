#include "region/core/routing/parked_requests.h"

#include <algorithm>
#include <set>

#include "region/core/state/cut_off.h"
#include "region/core/state/patience.h"
#include "region/request/refusals.h"

namespace atolldb::region {

namespace {
// Only the first requests of a lane fetch their keys, so that a long lane leaves room for the other lanes.
constexpr size_t kFetchesOfLaneMax = 256;

void prefetch_once(const NodeState& node, Job& job) {
  if (!std::exchange(job.has_prefetch, true) && !is_scan(job.request)) prefetch_rows(node, job);
}

void prefetch_front(const NodeState& node, std::map<uint64_t, Job>& lane) {
  auto at = lane.begin();
  for (size_t left = std::min(kFetchesOfLaneMax, lane.size()); left > 0; --left, ++at)
    prefetch_once(node, at->second);
}

slow::Cause cause_of_parking(Placed why) {
  if (why == Placed::nobody) return slow::Cause::replica;
  if (why == Placed::no_room) return slow::Cause::checkpoint;
  return why == Placed::on_disk || why == Placed::scan_on_disk ? slow::Cause::page_fault : slow::Cause::queue;
}
}  // namespace

void ParkedRequests::set_reason(Job& job, Placed why) const {
  job.parked_for = why;
  job.to.trace.wait_for(cause_of_parking(why), node_.now.monotonic);
  if (why != Placed::answers || !is_read(job.request.op))
    job.refuse_at = Instant::never();
  else if (job.refuse_at == Instant::never())
    job.refuse_at = node_.now.monotonic + LargeAnswers::kAwaitedAtMost;
}

std::optional<Placed> ParkedRequests::blocked_by(const Job& job) const {
  if (size_ == 0) return std::nullopt;
  auto ahead = lanes_.find(key_lane_of(job));
  if (ahead == lanes_.end()) ahead = lanes_.find(shared_lane_of(job));
  if (ahead == lanes_.end()) return std::nullopt;
  return ahead->second.begin()->second.parked_for;
}

// Returns the lane in which the job has to wait.
std::map<uint64_t, Job>& ParkedRequests::open_lane(const Job& job) {
  if (job.parked_for == Placed::scan_on_disk) return lanes_[page_lane_of(job)];
  const Lane own = key_lane_of(job);
  if (const auto at = lanes_.find(own); at != lanes_.end()) return at->second;
  if (job.parked_for != Placed::answers) return lanes_[shared_lane_of(job)];
  auto& jobs = lanes_[own];
  const auto shared = lanes_.find(shared_lane_of(job));
  if (shared == lanes_.end()) return jobs;
  for (auto next = shared->second.begin(); next != shared->second.end();)
    if (const auto at = next++; key_lane_of(at->second) == own) {
      set_reason(at->second, Placed::answers);
      jobs.insert(shared->second.extract(at));
    }
  if (shared->second.empty()) lanes_.erase(shared);
  return jobs;
}

void ParkedRequests::add(Job&& job, Placed why) {
  if (!admit_waiting(node_, work_, job)) return;
  set_reason(job, why);
  ++size_;
  auto& jobs = open_lane(job);
  if (why == Placed::on_disk && jobs.size() < kFetchesOfLaneMax) prefetch_once(node_, job);
  const uint64_t turn = job.to.turn;
  jobs.emplace(turn, std::move(job));
}

void ParkedRequests::retry(const Place& place) {
  std::set<std::pair<uint64_t, Lane>> first;
  for (const auto& [lane, jobs] : lanes_) first.emplace(jobs.begin()->first, lane);
  while (!first.empty()) {
    const Lane lane = first.begin()->second;
    first.erase(first.begin());
    if (!retry_first(lane, place)) continue;
    if (const auto of = lanes_.find(lane); of != lanes_.end()) first.emplace(of->second.begin()->first, lane);
  }
}

void ParkedRequests::retry(PartitionId partition, bool weak, const Place& place) {
  const Lane shared{partition, {NodeNumber{}, weak}}, last{partition, {NodeNumber{}, weak, UINT64_MAX}};
  for (auto next = lanes_.lower_bound(shared); next != lanes_.end() && next->first <= last;) {
    const Lane lane = next->first;
    while (retry_first(lane, place)) continue;
    next = lanes_.upper_bound(lane);
  }
}

// Retries the oldest request of one queue ("lane"). Returns false if the queue is empty or still blocked.
bool ParkedRequests::retry_first(const Lane& lane, const Place& place) {
  const auto of = lanes_.find(lane);
  if (of == lanes_.end()) return false;
  auto taken = of->second.extract(of->second.begin());
  if (of->second.empty()) lanes_.erase(of);
  Job& job = taken.mapped();
  forget_waiting(work_, job);  // This comes first, because place() may queue and count the job again.
  --size_;
  const uint64_t turn = taken.key();
  const Placed placed = place(job);
  if (placed == Placed::yes) {
    const auto again = lanes_.find(lane);  // The job may be back already, if the store had no room.
    return again == lanes_.end() || !again->second.contains(turn);
  }
  set_reason(job, placed);
  work_.load.parked_bytes += bytes_of(job.request);
  ++size_;
  const bool begins_fetches = placed == Placed::on_disk && !job.has_prefetch;
  const bool has_left_lane = placed == Placed::scan_on_disk
                                 ? lane != page_lane_of(job)
                                 : placed == Placed::answers && lane.second.key == 0;
  auto& jobs = open_lane(job);
  jobs.insert(std::move(taken));
  if (begins_fetches) prefetch_front(node_, jobs);
  return has_left_lane;
}

void ParkedRequests::reject_late(const Job& job, Placed why) const {
  if (why == Placed::no_room)
    return reject(node_, work_, job.to, Errc::busy,
                  "checkpoints do not keep up with the writes of this node; try again soon");
  if (why == Placed::answers) return reject(node_, work_, job.to, cause::kLargeReplies, kTooManyLargeReplies);
  if (why == Placed::on_disk || why == Placed::scan_on_disk)
    return reject(node_, work_, job.to, Errc::busy, kTimedOutOnDisk);
  if (why == Placed::next_turn)
    return reject(node_, work_, job.to, Errc::busy,
                  "the request timed out behind large commands for its partition; try again soon");
  if (node_.peers.time().is_awaited(false))
    return reject(
        node_, work_, job.to, Errc::unavailable,
        "this node cannot know the time, because it hears too few clocks that agree; see `atoll status`");
  std::string waiting;
  for (const NodeNumber replica : node_.replicas(job.partition))
    if (replica == node_.self ? node_.own.standing != Standing::vote
                              : node_.peers.up(replica) && !node_.peers.votes(replica))
      waiting += (waiting.empty() ? "" : ", ") + node_.name_of(replica);
  reject(
      node_, work_, job.to, Errc::unavailable,
      "the key's partition has no coordinator in this region now: too few of its replicas are up" +
          (waiting.empty() ? ""
                           : " and have a vote (running, but waiting: " + waiting + "); see `atoll status`"));
}

void ParkedRequests::expire() {
  for (auto of = lanes_.begin(); of != lanes_.end();) {
    const Placed why = of->second.begin()->second.parked_for;  // The first request blocks the whole queue.
    if (why == Placed::nobody && !of->first.second.weak && is_cut_off(node_, of->first.first))
      for (auto& [turn, job] : of->second) job.deadline = shortened(job.deadline, node_.now.monotonic);
    size_ -= std::erase_if(of->second, [&](const auto& parked) {
      const Job& job = parked.second;
      Instant until = why == Placed::answers ? std::min(job.refuse_at, job.deadline) : job.deadline;
      if (why != Placed::nobody && !job.unsure)
        until = std::min(until, latest_start(job.request, job.to, job.deadline, node_.peers.distance()));
      if (node_.now.monotonic < until) return false;
      reject_late(job, why);
      forget_waiting(work_, job);
      return true;
    });
    of = of->second.empty() ? lanes_.erase(of) : std::next(of);
  }
}

}  // namespace atolldb::region
