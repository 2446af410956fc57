#include "region/core/routing/unsure_writes.h"

#include <algorithm>
#include <set>
#include <utility>

#include "crdt/base/ensure.h"
#include "region/core/state/cut_off.h"
#include "region/core/state/patience.h"
#include "region/request/refusals.h"
#include "region/request/request_receipt.h"

namespace atolldb::region {

namespace {
constexpr int64_t kAgainFirstMs = 20, kAgainMostMs = 500;
constexpr int64_t kAgainInFailoverMs = 40;
constexpr Duration kReplicasReportWithin = Duration::seconds(1);  // to a new coordinator, if all are up
}  // namespace

bool UnsureWrites::holds_back(const Job& job) const {
  return !undecided_.empty() && !job.unsure && is_ordered(job) && undecided_.contains(connection_key(job));
}

void UnsureWrites::hold(Job&& job) {
  ensure(holds_back(job), "a request waits behind an undecided write");
  if (!admit_waiting(node_, work_, job)) return;
  ++behind_count_;
  const uint64_t turn = job.to.turn;
  undecided_.at(connection_key(job)).behind.emplace(turn, std::move(job));
}

bool UnsureWrites::may_get_overtime(const Job& job) const {
  return !job.has_overtime && job.named && has_receipt_id(job.request) && is_patient(job.request) &&
         !is_cut_off(node_, job.partition);
}

void UnsureWrites::wait(Job&& job) {
  // A long timeout is meant for a busy key, and not for a coordinator that this node cannot reach.
  if (!job.unsure && has_receipt_id(job.request))
    job.deadline =
        std::min(job.deadline, node_.now.monotonic + Duration::millis(default_deadline_ms(job.request)) +
                                   node_.peers.merge_pause(node_.now));
  if (may_get_overtime(job)) {
    job.has_overtime = true;
    job.deadline = std::max(job.deadline, node_.now.monotonic + Duration::millis(kDeadlineDefaultMs));
  }
  if (!std::exchange(job.unsure, true)) ++undecided_[connection_key(job)].count;
  ++job.request.attempt;
  job.to.trace.wait_for(slow::Cause::replica, node_.now.monotonic);
  // The retry of an increment may be answered only after the requests that wait for it have gone on.
  if (!has_receipt_id(job.request)) work_.out.note_written(job.to);
  const int64_t most_ms = misses_a_replica(node_, job.partition) ? kAgainInFailoverMs : kAgainMostMs;
  const int64_t pause_ms = std::min(kAgainFirstMs << std::min<uint32_t>(job.tries++, 10), most_ms);
  job.again = node_.now.monotonic + Duration::millis(pause_ms);
  ++waiting_count_;
  auto& jobs = waiting_[job.partition];
  const uint64_t turn = job.to.turn;
  jobs.emplace(turn, std::move(job));
}

void UnsureWrites::note_decided(const Job& job) {
  ensure(job.unsure, "only an undecided write can be decided");
  ConnectionKey where = connection_key(job);
  if (--undecided_.at(where).count == 0) decided_.push_back(std::move(where));
}

void UnsureWrites::answer_unknown(const Job& job) {
  respond(
      node_, work_, job.to,
      uncertain(Errc::unavailable,
                has_receipt_id(job.request)
                    ? "the key's coordinator has failed, and no other coordinator has answered in time; the "
                      "write may have happened"
                    : "the node that was processing the increment went down, and until all replicas are back "
                      "nobody can tell whether it was counted"));
  note_decided(job);
}

bool UnsureWrites::give_up_if_hopeless(Job& job) {
  if (misses_a_replica(node_, job.partition)) {
    answer_unknown(job);
    return true;
  }
  job.deadline = std::min(job.deadline, node_.now.monotonic + kReplicasReportWithin);
  return false;
}

void UnsureWrites::retry(const Place& place) {
  std::vector<PartitionId> partitions;
  for (const auto& [partition, jobs] : waiting_) partitions.push_back(partition);
  for (const PartitionId partition : partitions) retry(partition, place);
}

void UnsureWrites::retry(PartitionId partition, const Place& place) {
  const auto of = waiting_.find(partition);
  if (of == waiting_.end()) return;
  const Instant now = node_.now.monotonic;
  std::set<ConnectionKey> still;  // nor does one of them overtake another
  for (auto at = of->second.begin(); at != of->second.end();) {
    const auto one = at++;
    ConnectionKey where = connection_key(one->second);
    if (!still.contains(where) && now >= one->second.again) {
      auto taken = of->second.extract(one);
      const uint64_t turn = taken.key();
      --waiting_count_;
      if (place(taken.mapped()) != Placed::yes) {
        ++waiting_count_;
        of->second.insert(std::move(taken));
      } else if (!of->second.contains(turn)) {  // else it was handed back at once
        continue;
      }
    }
    if (!where.first.empty()) still.insert(std::move(where));
  }
}

void UnsureWrites::release(const std::function<void(Job&&)>& go_on) {
  for (const ConnectionKey& where : std::exchange(decided_, {})) {
    const auto of = undecided_.find(where);
    if (of == undecided_.end() || of->second.count != 0) continue;
    std::map<uint64_t, Job> jobs = std::move(of->second.behind);
    undecided_.erase(of);
    behind_count_ -= jobs.size();
    for (auto& [turn, job] : jobs) {
      forget_waiting(work_, job);
      go_on(std::move(job));
    }
  }
}

// Drops the lists of partitions that have none left, too.
void UnsureWrites::expire() {
  const Instant now = node_.now.monotonic;
  for (auto of = waiting_.begin(); of != waiting_.end();) {
    if (is_cut_off(node_, of->first))
      for (auto& [turn, job] : of->second) job.deadline = shortened(job.deadline, now);
    waiting_count_ -= std::erase_if(of->second, [&](const auto& unsure) {
      if (now < unsure.second.deadline) return false;
      answer_unknown(unsure.second);
      return true;
    });
    of = of->second.empty() ? waiting_.erase(of) : std::next(of);
  }
  for (auto& [where, undecided] : undecided_)
    behind_count_ -= std::erase_if(undecided.behind, [&](const auto& behind) {
      const Job& job = behind.second;
      if (now < job.deadline) return false;
      reject(node_, work_, job.to, Errc::unavailable,
             "an earlier write of this key is undecided, because its coordinator went down: too few of "
             "the key's replicas are up");
      forget_waiting(work_, job);
      return true;
    });
}

}  // namespace atolldb::region
