#include "region/core/commit/weak_writes.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/replica/predecessors.h"

namespace atolldb::region {

namespace {
// A sloppy write also goes to stand-ins if its replicas have not acknowledged it within this time.
constexpr Duration kReplicasPatience = Duration::millis(500);
}  // namespace

// A replica that is leaving the ring takes no weak writes, because it would have to pass them on at once.
bool may_keep_weak_writes(const NodeState& node, PartitionId partition, const Members& members) {
  const auto counts = [&](const RingMembers& ring) { return ring.counts(node.self); };
  return node.compatibility.allows(Feature::weak_quorums) && node.step == topology::RegionStep::serving &&
         node.rings.target(partition).has(node.self) && std::ranges::all_of(members.rings(), counts);
}

bool WeakWrites::is_closed() const {
  return (!term_.active || !term_.verdicts.all_held()) && !canary("lone_write_enters_epoch");
}

uint32_t WeakWrites::copies(const Request& request) const {
  if (!is_sloppy(request)) return 1;
  return write_quorum(request) != 0 ? write_quorum(request) : term_.quorum.members().w();
}

Acked WeakWrites::acked_by(const Request& request) const {
  if (!are_allowed()) return Acked::by_quorum;
  if (copies(request) == 1) return Acked::by_own_log;
  return lacks_quorum_for(request) ? Acked::by_stand_ins : Acked::by_quorum;
}

// Weak writes may use half of the limit on uncommitted updates. Ordinary writes and repairs get the rest.
const char* WeakWrites::why_busy(const Request& request, Acked acked) {
  if (!term_.has_few_uncommitted(2))
    return "too many writes wait for the replicas that lack them; start those replicas, or try again soon";
  if (term_.work.weak_writes_fill_log && lacks_quorum_for(request))
    return "writes that wait for their replicas fill half of outbox_bytes_max; start those replicas";
  return acked == Acked::by_stand_ins ? answers_.why_no_hints(term_.partition.id, copies(request)) : nullptr;
}

// Returns whether the update is neither committed nor hinted, so that losing this disk may lose the update.
bool WeakWrites::may_be_lost(const Dot& dot) const {
  return !term_.partition.commits.committed().contains(dot) && !answers_.is_hinted(term_.partition.id, dot);
}

bool WeakWrites::may_hint(const crdt::Delta& delta) const {
  return may_enter_any_time(delta) && (!any_predecessor(delta, [this](const Dot& dot) {
           return may_be_lost(dot);
         }) || canary("hint_without_predecessor"));
}

bool WeakWrites::answer_without_update(const Request& request, PendingAnswer& answer) {
  const Acked acked = acked_by(request);
  if (acked == Acked::by_quorum) return false;
  const Commits& commits = term_.partition.commits;
  const auto of_key = acked == Acked::by_stand_ins ? commits.uncommitted_of(request.key) : nullptr;
  const auto is_unsafe = [&](const auto& update) {
    return update.second.is_among(of_key) && may_be_lost(update.first);
  };
  if (of_key != nullptr && std::ranges::any_of(commits.uncommitted(), is_unsafe))
    term_.replies.reject(answer.to, Errc::busy, kFollowsUncommitted);
  else
    answers_.add(to_weak_answer(std::move(answer)));
  return true;
}

bool WeakWrites::answer_update(PendingAnswer& answer) {
  if (answer.acked == Acked::by_own_log) {
    term_.partition.note_weak(answer.dot);
    answers_.add(to_weak_answer(std::move(answer)));
    return true;
  }
  const Backlog& backlog = term_.partition.backlog;
  answer.logged_at = backlog.at(backlog.end() - 1).at;
  return answer.acked == Acked::by_stand_ins && hand_to_stand_ins(answer);
}

// A retry is answered before the commit only if the increment was made under weak_actor(). A replica that
// leaves the ring passes on no other uncommitted increments, so those could still be lost.
bool WeakWrites::answer_retry(const Request& request, PendingAnswer& answer) {
  Partition& partition = term_.partition;
  const Dot dot = answer.own.value_or(Dot());
  const bool is_safe = dot.actor == partition.weak_actor() || partition.commits.committed().contains(dot);
  if (acked_by(request) != Acked::by_own_log || !is_safe) return false;
  partition.note_weak(dot);
  answers_.add(to_weak_answer(std::move(answer)));
  return true;
}

// A candidate's reply names no coordinator and no epoch, so that clients send it no ordinary requests.
WeakAnswers::Answer WeakWrites::to_weak_answer(PendingAnswer&& answer) const {
  if (answer.session && answer.response.outcome == Outcome::done)
    term_.replies.note_session(answer.response,
                               answer.stamp == crdt::Hlc{} ? term_.partition.stamp() : answer.stamp);
  answer.response.node = term_.node.self;
  if (term_.active) term_.replies.sign(answer.response);
  return {std::move(answer.to), std::move(answer.response), answer.deadline};
}

// Sends the write to stand-ins as a hint. Returns false if it cannot; the answer then waits for the commit.
bool WeakWrites::hand_to_stand_ins(PendingAnswer& answer) {
  Partition& partition = term_.partition;
  const uint32_t disks = std::exchange(answer.sloppy_copies, 0);
  const auto logged = partition.backlog.read(answer.logged_at);
  if (!logged) return false;
  const auto delta = crdt::decode_update(logged->record.delta);
  if (!delta || !may_hint(*delta)) return false;
  const Dot dot = answer.dot;
  partition.note_weak(dot);
  // Hinted dots of the ordinary actor have gaps and would pile up, so the committed ones are forgotten.
  if (dot.actor != term_.node.hinting_actor())
    answers_.forget_committed(partition.id, partition.commits.committed());
  answers_.add_hinted(to_weak_answer(std::move(answer)), partition.id, dot, Bytes(logged->record.delta),
                      disks);
  return true;
}

void WeakWrites::hint_late_writes() {
  pending_.take_if([this](PendingAnswer& answer) {
    return answer.sloppy_copies > 1 && term_.now() - answer.since >= kReplicasPatience &&
           answers_.why_no_hints(term_.partition.id, answer.sloppy_copies) == nullptr &&
           hand_to_stand_ins(answer);
  });
}

}  // namespace atolldb::region
