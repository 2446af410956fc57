#include "region/core/routing/key_order.h"

#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

void KeyOrder::add(Job&& job, Way way) {
  if (!is_ordered(job) || canary("ways_overtake")) return start_(std::move(job), way, {});
  const auto line = lines_.try_emplace(connection_key(job)).first;
  if (line->second.unanswered == 0 || (line->second.way == way && line->second.waiting.empty()))
    return begin(line, std::move(job), way);
  if (!admit_waiting(node_, work_, job)) return;
  ++waiting_;
  line->second.waiting.push_back({std::move(job), way});
}

void KeyOrder::begin(Lines::iterator line, Job&& job, Way way) {
  line->second.way = way;
  ++line->second.unanswered;
  job.to.reports_answer = true;
  unanswered_.emplace(job.to.turn, line);
  start_(std::move(job), way, line->second.served_by);
}

void KeyOrder::release() {
  while (work_.out.any_answered())
    for (const auto& [turn, by] : work_.out.take_answered()) {
      const auto answered = unanswered_.extract(turn);
      if (answered.empty()) continue;
      Line& line = answered.mapped()->second;
      if (line.way != Way::one_replica) line.served_by = by;
      if (--line.unanswered == 0) advance(answered.mapped());
    }
}

// Starts the waiting requests as far as they take one way.
void KeyOrder::advance(Lines::iterator line) {
  std::deque<Waiting>& waiting = line->second.waiting;
  if (waiting.empty()) {
    lines_.erase(line);
    return;
  }
  const Way way = waiting.front().way;
  while (!waiting.empty() && waiting.front().way == way) {
    Job job = std::move(waiting.front().job);
    waiting.pop_front();
    --waiting_;
    forget_waiting(work_, job);
    begin(line, std::move(job), way);
  }
}

void KeyOrder::expire() {
  if (waiting_ == 0) return;
  for (auto& [where, line] : lines_)
    waiting_ -= std::erase_if(line.waiting, [this](const Waiting& one) {
      if (node_.now.monotonic < one.job.deadline) return false;
      reject(node_, work_, one.job.to, Errc::timeout,
             "the request timed out behind an earlier command of its connection on the same key");
      forget_waiting(work_, one.job);
      return true;
    });
}

}  // namespace atolldb::region
