#include "wan/core/awaited_updates.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"

namespace atolldb::wan {

namespace {
// Open questions are repeated once in each period.
constexpr Duration kAwaitPeriod = Duration::millis(500);
// The origin is asked less often, because its link may be slow. What it has lost is remembered for so long
// that the waiting update can cross that link again.
constexpr uint32_t kPeriodsOfOrigin = 8, kIdlePeriodsMax = 240;
}  // namespace

bool AwaitedUpdates::try_meet(const Stream& stream, const crdt::Prerequisites& prerequisites) {
  bool are_met = true;
  for (const auto& [partition, dot] : prerequisites) {
    if (raw(partition) >= port_.placement().partitions) continue;
    const bool is_local = port_.coordinates(partition);
    if (is_local && port_.committed(partition).contains(dot)) continue;
    const Stream source{partition, stream.second};
    Awaited& awaited = awaited_[source];
    awaited.idle_periods = 0;
    if (awaited.met.contains(dot)) continue;
    are_met = false;
    awaited.waiting.insert(stream);
    if (awaited.asked.contains(dot)) continue;
    awaited.asked.insert(dot);
    if (!is_local) ask(source, port_.region(), awaited.coordinator, awaited.asked);
  }
  return are_met;
}

bool AwaitedUpdates::is_any_unordered(const Stream& stream, const crdt::Prerequisites& prerequisites) const {
  return std::ranges::any_of(prerequisites, [&](const crdt::Prerequisite& one) {
    if (raw(one.partition) >= port_.placement().partitions) return false;
    const auto at = awaited_.find({one.partition, stream.second});
    return (at != awaited_.end() && at->second.unordered.contains(one.dot)) ||
           (port_.coordinates(one.partition) && port_.unordered(one.partition).contains(one.dot));
  });
}

// All replicas are asked unless the coordinator is known. Only the coordinator answers.
void AwaitedUpdates::ask(const Stream& stream, RegionId region, NodeNumber coordinator,
                         const crdt::DotSet& dots) {
  Bytes bytes;
  encode(AskCommitted{stream.first, stream.second, dots}, bytes, port_.dot_form());
  if (coordinator != NodeNumber{} && port_.up(coordinator)) return port_.send(coordinator, bytes);
  for (const NodeNumber replica : port_.replicas(region, stream.first))
    if (replica != port_.self() && port_.up(replica)) port_.send(replica, bytes);
}

std::set<AwaitedUpdates::Stream> AwaitedUpdates::handle_answer(NodeNumber from, const Committed& answer) {
  const auto at = awaited_.find({answer.partition, answer.region});
  if (at == awaited_.end()) return {};
  Awaited& awaited = at->second;
  if (port_.region_of(from) == port_.region()) {
    awaited.coordinator = from;
    if (!canary("answer_carries_no_time")) port_.follow_stamp(answer.stamp);
  }
  awaited.met.join(answer.dots);
  awaited.unordered.join(answer.unordered);
  awaited.asked.subtract(answer.dots);
  return std::exchange(awaited.waiting, {});
}

// The waiting streams are retried in every tick, and so ask again for whatever this function has cleared.
void AwaitedUpdates::handle_tick(Instant now) {
  if (now < next_period_) return;
  next_period_ = now + kAwaitPeriod;
  const bool asks_origin = ++periods_ % kPeriodsOfOrigin == 0 && !canary("lost_prerequisite_awaited");
  for (auto& [stream, awaited] : awaited_) {
    awaited.overdue.intersect(awaited.asked);
    if (!awaited.overdue.empty()) {
      awaited.coordinator = {};
      if (asks_origin && std::ranges::count(port_.regions(), stream.second) > 0)
        ask(stream, stream.second, {}, awaited.overdue);
    }
    awaited.overdue = std::exchange(awaited.asked, {});
    ++awaited.idle_periods;
  }
  std::erase_if(awaited_, [](const auto& one) { return one.second.idle_periods > kIdlePeriodsMax; });
  for (auto& [stream, askers] : owed_)
    std::erase_if(askers, [now](const auto& asker) { return asker.second.until <= now; });
  std::erase_if(owed_, [](const auto& one) { return one.second.empty(); });
}

// -- Answering

crdt::DotSet AwaitedUpdates::committed_of(const Stream& stream) const {
  const crdt::DotSet& held =
      canary("uncommitted_prerequisite_counts") ? port_.clock(stream.first) : port_.committed(stream.first);
  return crdt::restrict_to(held,
                           [&](const Actor& actor) { return port_.region_of(actor.node) == stream.second; });
}

void AwaitedUpdates::answer(NodeNumber to, const Stream& stream, crdt::DotSet dots) {
  Bytes bytes;
  encode(
      Committed{stream.first, stream.second, std::move(dots), port_.stamp(), port_.unordered(stream.first)},
      bytes, port_.dot_form());
  port_.send(to, bytes);
}

// The origin's coordinator has every update that its region has committed and not lost with its disks.
void AwaitedUpdates::handle_question(Instant now, NodeNumber from, const AskCommitted& question) {
  const Stream stream{question.partition, question.region};
  if (!port_.coordinates(question.partition)) return;
  if (port_.region_of(from) != port_.region()) {
    if (question.region != port_.region() || !port_.leads_surely(question.partition)) return;
    if (crdt::DotSet lost = crdt::minus(question.dots, port_.entered(question.partition)); !lost.empty())
      answer(from, stream, std::move(lost));
    return;
  }
  crdt::DotSet committed = committed_of(stream);
  owed_[stream][from] = {crdt::minus(question.dots, committed), now + kAwaitPeriod * 2};
  if (committed.intersects(question.dots)) answer(from, stream, std::move(committed));
}

std::set<AwaitedUpdates::Stream> AwaitedUpdates::handle_committed(const Stream& stream) {
  const crdt::DotSet& committed = port_.committed(stream.first);
  if (const auto askers = owed_.find(stream); askers != owed_.end())
    for (auto& [asker, owed] : askers->second) {
      if (!committed.intersects(owed.dots)) continue;
      owed.dots.subtract(committed);
      answer(asker, stream, committed_of(stream));
    }
  const auto at = awaited_.find(stream);
  if (at == awaited_.end() || !committed.intersects(at->second.asked)) return {};
  at->second.asked.subtract(committed);
  return std::exchange(at->second.waiting, {});
}

}  // namespace atolldb::wan
