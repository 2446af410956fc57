#include "wan/core/confirmations.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"

namespace atolldb::wan {

namespace {
constexpr Duration kQuestionEvery = Duration::millis(400), kQuestionKeptFor = Duration::seconds(2);
constexpr size_t kQuestionsKeptMax = 16'384;

// Returns the live replica that follows `previous` in the region's ring, or 0 if no replica is up.
NodeNumber next_live_replica(const Port& port, PartitionId partition, RegionId region, NodeNumber previous) {
  const auto replicas = port.replicas(region, partition);
  const auto at = std::ranges::find(replicas, previous);
  const size_t first = at == replicas.end() ? 0 : static_cast<size_t>(at - replicas.begin()) + 1;
  for (size_t i = first; i < first + replicas.size(); ++i)
    if (port.up(replicas[i % replicas.size()])) return replicas[i % replicas.size()];
  return {};
}
}  // namespace

Status Confirmations::handle_message(Instant now, NodeNumber from, BytesView message) {
  now_ = now;
  from_ = from;
  message_ = message;
  return dispatch(message, *this);
}

void Confirmations::handle_tick(Instant now) {
  if (now < next_repeat_) return;
  now_ = now;
  next_repeat_ = now + kQuestionEvery;
  for (const auto& [subject, questions] : questions_)
    for (const RegionId region : port_.regions())
      if (region != port_.region()) repeat(subject, region, questions);
  for (auto& [asker, owed] : owed_)
    owed_count_ -= std::erase_if(owed, [now](const Owed& one) { return one.until <= now; });
  std::erase_if(owed_, [](const auto& entry) { return entry.second.empty(); });
}

crdt::DotSet Confirmations::relevant(const Subject& subject, RegionId asking,
                                     const crdt::DotSet& dots) const {
  return crdt::restrict_to(
      dots, [&](const Actor& actor) { return subject.second || port_.region_of(actor.node) == asking; });
}

// -- Asking

void Confirmations::ask(Instant now, const Subject& subject, uint64_t number, const crdt::DotSet& dots) {
  const Question& question = questions_[subject][number] = {relevant(subject, port_.region(), dots), now};
  for (const RegionId region : port_.regions())
    if (region != port_.region()) send_question(subject, region, question);
}

void Confirmations::withdraw(const Subject& subject, uint64_t number) {
  const auto at = questions_.find(subject);
  if (at != questions_.end() && at->second.erase(number) > 0 && at->second.empty()) questions_.erase(at);
}

void Confirmations::send_question(const Subject& subject, RegionId region, const Question& question) {
  NodeNumber& target = targets_[{subject.first, region}];
  if (target == NodeNumber{} || !port_.up(target))
    target = next_live_replica(port_, subject.first, region, target);
  if (target == NodeNumber{}) return;
  Bytes bytes;
  encode(Await{subject.first, subject.second, question.dots}, bytes, port_.dot_form());
  port_.send(target, bytes);
}

// Repeats the oldest and the newest open question at another replica. The answers cover those in between.
void Confirmations::repeat(const Subject& subject, RegionId region, const Questions& questions) {
  const auto oldest = std::ranges::find_if(
      questions, [region](const auto& entry) { return !entry.second.confirmed_by.contains(region); });
  if (oldest == questions.end() || now_ - oldest->second.asked < kQuestionEvery) return;
  if (canary("question_not_repeated")) return;
  NodeNumber& target = targets_[{subject.first, region}];
  target = next_live_replica(port_, subject.first, region, target);
  send_question(subject, region, oldest->second);
  if (std::next(oldest) != questions.end()) send_question(subject, region, questions.rbegin()->second);
}

void Confirmations::on(const Reached& m) {
  const RegionId region = port_.region_of(from_);
  const auto at = questions_.find({m.partition, m.of_all_regions});
  if (at == questions_.end() || region == port_.region()) return;
  targets_[{m.partition, region}] = from_;
  for (auto& [number, question] : at->second) {
    if (question.confirmed_by.contains(region)) continue;
    if (!m.committed.covers(question.dots) && !canary("any_answer_confirms")) return;
    question.confirmed_by.insert(region);
    confirmed_.emplace_back(number, region);
  }
}

// -- Answering

const crdt::DotSet& Confirmations::held(PartitionId partition) const {
  return canary("uncommitted_copy_confirms") ? port_.clock(partition) : port_.committed(partition);
}

void Confirmations::on(const Await& m) {
  if (!port_.coordinates(m.partition)) return port_.relay(m.partition, from_, message_);
  const Asker asker{{m.partition, m.of_all_regions}, from_};
  if (held(m.partition).covers(m.dots)) return answer(asker);
  if (owed_count_ == kQuestionsKeptMax) return;
  ++owed_count_;
  owed_[asker].push_back({m.dots, now_ + kQuestionKeptFor});
}

void Confirmations::handle_committed(PartitionId partition) {
  if (!port_.coordinates(partition)) return;
  for (auto at = owed_.lower_bound({{partition, false}, NodeNumber{}});
       at != owed_.end() && at->first.first.first == partition; ++at) {
    const size_t before = owed_count_;
    for (auto& owed = at->second; !owed.empty() && held(partition).covers(owed.front().dots);
         owed.pop_front())
      --owed_count_;
    if (owed_count_ != before) answer(at->first);
  }
}

void Confirmations::answer(const Asker& asker) {
  const auto& [subject, node] = asker;
  Bytes bytes;
  encode(
      Reached{subject.first, subject.second, relevant(subject, port_.region_of(node), held(subject.first))},
      bytes, port_.dot_form());
  port_.send(node, bytes);
}

}  // namespace atolldb::wan
