// A coordinator or a candidate takes writes with W = 1 or a sloppy quorum, and takes in the hints that other
// nodes hand off: rules 35 and 36.

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/coordinator/coordinator.h"
#include "region/core/replica/late_increments.h"
#include "region/core/replica/predecessors.h"

namespace atolldb::region {

namespace {
// A sloppy write whose replicas have not acknowledged it by then goes to stand-ins, too.
constexpr Duration kReplicasPatience = Duration::millis(500);
}  // namespace

// -- who takes weak writes

// A replica that is leaving would have to hand its weak writes off at once.
bool may_keep_weak_writes(const NodeState& node, PartitionId partition, const Members& members) {
  const auto counts = [&](const RingMembers& ring) { return ring.counts(node.self); };
  return node.may_write(kFormsSelfHealing) && node.step == topology::RegionStep::serving &&
         node.rings.target(partition).has(node.self) && std::ranges::all_of(members.rings(), counts);
}

// An election that can succeed is over in a moment, so writes wait for it.
bool Coordinator::takes_lone_writes() const {
  return may_keep_weak_writes(node_, partition_.id, quorum_.members()) &&
         (has_lone_clients_ || is_late() || !quorum_.may_get_promises());
}

bool Coordinator::lacks_quorum_for(const Request& request) const {
  return !active_ || !quorum_.reaches(write_quorum(request));
}

uint32_t Coordinator::weak_copies(const Request& request) const {
  if (!is_sloppy(request)) return 1;
  return write_quorum(request) != 0 ? write_quorum(request) : quorum_.members().w();
}

// Requires: the request has taken the way of weak writes.
Coordinator::Acked Coordinator::acked_by(const Request& request) const {
  if (!may_keep_weak_writes(node_, partition_.id, quorum_.members())) return Acked::by_quorum;
  if (weak_copies(request) == 1) return Acked::by_own_log;
  return lacks_quorum_for(request) ? Acked::by_stand_ins : Acked::by_quorum;
}

// An update under this epoch would prove that the epoch has entered (rule 12).
bool Coordinator::is_closed() const {
  return (!active_ || !verdicts_.all_held()) && !canary(Canary::lone_write_enters_epoch);
}

// -- requests

// Ordinary writes of the key wait for the quorum, and a weak write passes them. False: the request takes the
// ordinary path.
bool Coordinator::execute_without_quorum(const Request& request, const ReplyTo& to, Instant deadline) {
  if (!lacks_quorum_for(request) || acked_by(request) == Acked::by_quorum) return false;
  has_lone_clients_ = true;
  // Request ids are judged by the partition's timestamp, which is old if the partition has been idle.
  if (!active_) partition_.raise_stamp(next_stamp());
  if (work_.out.refused_forwards().overtakes(to))
    replies_.reject(to, Errc::unavailable, kWouldOvertake);
  else if (key_waits_.lets_weak_pass(request))
    write(request, to, deadline);
  else
    key_waits_.hold_until_quorum(request, to, deadline);
  return true;
}

// Weak writes leave half of the room for uncommitted updates to ordinary writes and to repairs. False: the
// client has been told.
bool Coordinator::admit_weak_write(const Request& request, const ReplyTo& to, Acked acked) {
  const char* why = nullptr;
  if (partition_.unsettled().size() >= kUnsettledMax / 2 || work_.load.unsettled >= kUnsettledOfNodeMax / 2)
    why = "too many writes wait for the replicas that lack them; start those replicas, or try again soon";
  else if (work_.weak_writes_fill_log && lacks_quorum_for(request))
    why = "writes that wait for their replicas fill half of outbox_bytes_max; start those replicas";
  else if (acked == Acked::by_stand_ins)
    why = weak_answers_.why_no_hints(partition_.id, weak_copies(request));
  if (why != nullptr) replies_.reject(to, Errc::busy, why);
  return why == nullptr;
}

// A hint is merged only after the updates that it has to follow, so these must outlast this disk, too.
bool Coordinator::may_hint(const crdt::Delta& delta) const {
  const auto may_be_lost = [this](const Dot& dot) {
    return !partition_.settled().contains(dot) && !weak_answers_.is_hinted(partition_.id, dot);
  };
  return may_enter_any_time(delta) &&
         (!any_predecessor(delta, may_be_lost) || canary(Canary::hint_without_predecessor));
}

// Answers a weak write that has changed nothing. False: the answer has to wait like a read.
bool Coordinator::answer_idle_weak_write(const Request& request, PendingAnswer& answer) {
  const Acked acked = acked_by(request);
  if (acked == Acked::by_quorum) return false;
  const auto of_key = acked == Acked::by_stand_ins ? partition_.unsettled_of(request.key) : nullptr;
  const auto may_be_lost = [&](const auto& update) {
    return update.second.of_key == of_key && !weak_answers_.is_hinted(partition_.id, update.first);
  };
  if (of_key != nullptr && std::ranges::any_of(partition_.unsettled(), may_be_lost))
    replies_.reject(answer.to, Errc::busy, kFollowsUncommitted);
  else
    weak_answers_.add(to_weak_answer(std::move(answer)));
  return true;
}

// A candidate names neither itself nor its epoch, because ordinary requests should not come to it.
WeakAnswers::Answer Coordinator::to_weak_answer(PendingAnswer&& answer) const {
  if (answer.session && answer.response.outcome == Outcome::done)
    replies_.note_session(answer.response, answer.stamp == crdt::Hlc{} ? partition_.stamp() : answer.stamp);
  answer.response.node = node_.self;
  if (active_) replies_.sign(answer.response);
  return {std::move(answer.to), std::move(answer.response), answer.deadline};
}

// `answer.dot` is the newest entry of the outbox. False: the answer has to wait for a commit.
bool Coordinator::answer_weak_write(const Request& request, PendingAnswer& answer) {
  const Acked acked = acked_by(request);
  if (acked == Acked::by_own_log) {
    partition_.note_weak(answer.dot);
    weak_answers_.add(to_weak_answer(std::move(answer)));
    return true;
  }
  if (!is_sloppy(request)) return false;
  answer.sloppy_copies = weak_copies(request);
  answer.logged_at = partition_.outbox().at(partition_.outbox().end() - 1).at;
  return acked == Acked::by_stand_ins && hand_to_stand_ins(answer);
}

// False: the write cannot be hinted, and `answer` is left to wait for a commit.
bool Coordinator::hand_to_stand_ins(PendingAnswer& answer) {
  const uint32_t copies = std::exchange(answer.sloppy_copies, 0);
  const auto logged = partition_.read(answer.logged_at);
  if (!logged) return false;
  const auto delta = crdt::decode_update(logged->record.delta);
  if (!delta || !may_hint(*delta)) return false;
  const Dot dot = answer.dot;
  partition_.note_weak(dot);
  // The hinting actor's dots form one interval. Those of the ordinary actor would pile up.
  if (dot.actor != node_.hinting_actor()) weak_answers_.forget_settled(partition_.id, partition_.settled());
  weak_answers_.add_hinted(to_weak_answer(std::move(answer)), partition_.id, dot, Bytes(logged->record.delta),
                           copies);
  return true;
}

// Takes up the weak writes that began while the quorum seemed to be there.
void Coordinator::tick_weak_writes() {
  if ((answers_.empty() && key_waits_.empty()) || partition_.merging() || !node_.store.has_reserve() ||
      !may_keep_weak_writes(node_, partition_.id, quorum_.members()))
    return;
  answers_.take_if([this](PendingAnswer& answer) {
    return answer.sloppy_copies > 1 && node_.now.monotonic - answer.since >= kReplicasPatience &&
           weak_answers_.why_no_hints(partition_.id, answer.sloppy_copies) == nullptr &&
           hand_to_stand_ins(answer);
  });
  if (active_ && quorum_.reaches(quorum_.members().n())) return;
  const size_t returned = work_.effects.given_back();
  for (KeyWaits::Waiter& waiter :
       key_waits_.take_weak([this](const Request& request) { return lacks_quorum_for(request); })) {
    if (work_.effects.given_back() == returned)
      execute(waiter.request, waiter.to, waiter.deadline);
    else  // An earlier write has found no room, and comes again.
      work_.effects.give_back(std::move(waiter.to), std::move(waiter.request), waiter.deadline);
  }
}

// -- hints

// Whether a replica that has left the ring may hand off an earlier attempt of this increment (rule 41). That
// can happen long after the request id is forgotten, so the retry must not run.
bool Coordinator::may_have_left_the_ring(const Request& retry) const {
  if (stage_of(retry.id->epoch) == stage_of(epoch_) || canary(Canary::weak_retry_in_new_ring)) return false;
  if (write_quorum(retry) != 0) return write_quorum(retry) == 1;
  const auto acknowledges_alone = [this](const topology::Topology& file) {
    if (!topology::has_region(file, node_.region)) return false;
    const topology::Region& home = file.region(node_.region);
    return home.w == 1 && home.r < home.n;
  };
  return acknowledges_alone(node_.topology) ||
         (node_.revision.moves() && acknowledges_alone(node_.revision.other));
}

// A filler stands for an update that its replica has dropped or changed. If any replica had the update
// itself, two different updates would share a dot. Each replica has reported what it has with its promise.
bool Coordinator::may_fill(const Entry& filler, const Dot& dot) const {
  return epoch_ >= filler.epoch && partition_.pending(dot) == nullptr &&
         (quorum_.has_all_promises() || canary(Canary::filler_by_some));
}

void Coordinator::take_hint(const Entry& hint) {
  const auto head = crdt::decode_head(hint.delta);
  if (!head || partition_.data().clock().contains(head->dot)) return;
  if (hint.epoch != kLoneEpoch && !may_fill(hint, head->dot)) return;
  if (hint.weak()) return take_increment(hint);
  enter(Entry{{}, hint.request_id, hint.delta, kLoneEpoch});
}

// Replicas may end up with the increment in both forms, with and without the added baseline. They agree all
// the same, provided that the delete of that baseline is committed.
void Coordinator::take_increment(const Entry& hint) {
  auto delta = crdt::decode_update(hint.delta);
  if (!delta || !partition_.data().ready(*delta) || partition_.merging() ||
      partition_.data().is_half_merged(delta->key))
    return;
  auto increment = LateIncrement::of(*delta);
  Bytes changed;
  if (increment && increment->contains_deleted(partition_.data()) && !canary(Canary::late_total_whole)) {
    if (partition_.unsettled_of(delta->key) != nullptr || !partition_.unsettled_bulk().empty()) return;
    increment->exclude_earlier(hint.sum_before);
    changed = crdt::encode(*delta, node_.dot_form());
  }
  if (node_.held.damaged.contains(partition_.id)) return;
  enter(Entry{{}, hint.request_id, changed.empty() ? hint.delta : BytesView(changed), kLoneEpoch});
}

std::optional<HandedOff> Coordinator::on_handoff(const Handoff& m) {
  if (!active_ || deposed() || !quorum_.reaches()) return std::nullopt;
  for (const Entry& hint : m.entries) take_hint(hint);
  if (m.dots.empty()) return std::nullopt;
  HandedOff out{partition_.id, m.dots, crdt::minus(m.dots, partition_.data().clock())};
  out.done.intersect(canary(Canary::hint_dropped_early) ? partition_.data().clock() : partition_.settled());
  if (m.copies <= quorum_.members().w()) return out;
  crdt::DotSet copied;
  out.done.each([&](const Dot& dot) {
    if (quorum_.has_copies(dot, m.copies)) copied.insert(dot);
    return true;
  });
  out.done = std::move(copied);
  return out;
}

}  // namespace atolldb::region
