// Takeover, acknowledgements, streams and timers. What clients ask for is in coordinator_requests.cc.

#include "region/core/coordinator/coordinator.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "region/core/state/cut_off.h"

namespace atolldb::region {

namespace {
constexpr Duration kPrepareEvery = Duration::millis(300);
constexpr Duration kPartEvery = Duration::millis(100);
constexpr uint64_t kHandoverEntriesMax = 4096;
constexpr uint64_t kHandoverBytesMax = 4u << 20;
constexpr Duration kStreamPatience = Duration::millis(2000);
constexpr Duration kExchangeEvery = Duration::millis(1000);
constexpr Duration kRecountEvery = Duration::millis(500);
constexpr Duration kActiveWithin = Duration::seconds(3);
constexpr size_t kPumpBytes = 512u << 10;
constexpr size_t kAppendFixedBytes = 80;  // beside an entry's request id and delta
constexpr size_t kSharedAppendBytesMax = 1024;

Epoch epoch_for(const NodeState& node, const Partition& partition, uint32_t stage, bool alone) {
  if (alone && canary(Canary::lone_without_promise)) return partition.highest();
  return {std::max(partition.highest().number + 1, first_number_of(stage)), node.self, node.own.start};
}
}  // namespace

Coordinator::Coordinator(const NodeState& node, Work& work, Partition& partition, uint32_t stage,
                         WeakAnswers& weak_answers, bool alone)
    : node_(node),
      work_(work),
      partition_(partition),
      epoch_(epoch_for(node, partition, stage, alone)),
      began_(node.now.monotonic),
      quorum_(node, node.rings.members(partition.id, stage)),
      replies_(node, work, partition, epoch_),
      answers_(node, work, partition, quorum_, replies_),
      verdicts_(node, work, partition, quorum_, epoch_),
      key_waits_(node, work, partition, quorum_, verdicts_, replies_),
      snapshot_reads_(node, work, partition, replies_),
      session_waits_(node, work, partition, replies_),
      markers_(std::make_shared<Markers>(node, work, partition, quorum_, epoch_,
                                         [this](crdt::Hlc stamp) {
                                           answers_.note_raised(stamp);
                                           answers_.serve();
                                         })),
      progress_(node, work, partition, quorum_, epoch_),
      arrivals_(work.load.arriving_bytes),
      horizons_(node, work, partition, quorum_, epoch_),
      weak_answers_(weak_answers),
      has_lone_clients_(alone) {
  if (epoch_ != partition_.promised()) partition_.promise(epoch_);
  for (Follower& follower : quorum_.followers())
    if (node_.peers.up(follower.node)) prepare(follower);
}

bool Coordinator::is_late() const { return !active_ && node_.now.monotonic - began_ > kActiveWithin; }

// -- takeover (rules 3 to 5)

void Coordinator::prepare(Follower& follower) {
  follower.asked = node_.now.monotonic;
  work_.out.send(follower.node, Prepare{partition_.id, epoch_, partition_.data().clock()});
}

void Coordinator::on_promise(NodeNumber from, const Promise& promise) {
  Follower* follower = quorum_.find(from);
  if (follower == nullptr || promise.epoch != epoch_ || deposed()) return;
  partition_.raise_stamp(promise.stamp);
  follower->open_promise = promise;
  note_vote(*follower);
  partition_.raise_entered_epoch(promise.entered);
  follower->lost_epoch = promise.lost_epoch;
  // Increments may be here whose request ids that replica had forgotten: from now on this one lacks them,
  // too.
  partition_.note_ids_forgotten(promise.ids_forgotten_ms);
  partition_.note_changed();
  // Its node holds these updates durably, whether this one has them or not. They count at once, since nothing
  // new enters before W replicas have the takeover's verdicts.
  follower->stream.acknowledge(node_.now.monotonic, partition_.outbox(), promise.clock);
  on_caught_up();
}

void Coordinator::on_exchanged() {
  ++exchanges_;
  work_.awaited.note_change_of_all();
  // Reads of the whole partition wait until enough others have it, too: they are asked at once.
  for (Follower& follower : quorum_.followers()) follower.exchange_asked = Instant{INT64_MIN / 2};
  if (active_) answers_.note_settled(partition_.raise_stamp(next_stamp()));
  on_caught_up();
}

void Coordinator::on_caught_up() {
  count_promises();
  if (!active_)
    try_activate();
  else
    serve();
}

// A promise counts once everything that it names is fetched.
void Coordinator::count_promises() {
  for (Follower& follower : quorum_.followers()) {
    if (!follower.open_promise) continue;
    if (!has_all(*follower.open_promise) && !canary(Canary::promise_counts_too_early)) continue;
    const Promise promise = *std::exchange(follower.open_promise, std::nullopt);
    follower.promise_counts = true;
    follower.progress_whole = true;
    progress_.note_acknowledged();
    partition_.settle(promise.settled);
    answers_.note_settled(partition_.stamp());
    if (!active_) continue;
    progress_.note_settled(promise.settled);
    settle_acked(promise.clock);
    follower.stream.begin_again();  // it may have refused what came before it knew of this epoch's stage
    pump(follower);
  }
}

bool Coordinator::lacks_of(NodeNumber node) const {
  return std::ranges::any_of(quorum_.followers(), [&](const Follower& follower) {
    return follower.node == node && follower.open_promise && !has_all(*follower.open_promise);
  });
}

// Its updates, and no older verdicts of its conditional writes.
bool Coordinator::has_all(const Promise& promise) const {
  if (!partition_.data().clock().covers(promise.clock)) return false;
  return std::ranges::all_of(promise.pending,
                             [this](const auto& write) { return verdicts_.has(write.first, write.second); });
}

// A verdict must not contradict an earlier read, so it needs a promise from a replica of every read (rule
// 12).
void Coordinator::try_activate() {
  const bool may_judge = partition_.pending().empty() || quorum_.has_promises_of_readers();
  if (quorum_.has_promises() && may_judge && verdicts_.judge_all()) activate();
}

// Requires: W replicas have the takeover's verdicts. If there is no room, the next tick tries again.
void Coordinator::log_entered() {
  if (partition_.has_logged_entered(epoch_) || !partition_.log_entered(epoch_)) return;
  votes_asked_ = Instant{INT64_MIN / 2};  // A change of the ring passes the news on at once.
  work_.out.run_when(partition_.entered_at(), [weak = weak_from_this()] {
    if (const auto alive = weak.lock(); alive && !alive->deposed()) alive->answers_.serve();
  });
}

void Coordinator::activate() {
  ensure(!active_, "a coordinator takes over once");
  active_ = true;
  // Above every marker of earlier coordinators: they may have spoken of the stamp of an update that is found
  // in flight.
  partition_.raise_stamp(next_stamp());
  answers_.note_settled(partition_.stamp());
  node_.note(LogLevel::debug, "coordinates partition=" + std::to_string(raw(partition_.id)) +
                                  " epoch=" + to_string(epoch_) +
                                  " in_flight=" + std::to_string(partition_.unsettled().size()));
  verdicts_.begin();
  for (Follower& follower : quorum_.followers())
    if (follower.promise_counts) pump(follower);
  if (canary(Canary::takeover_settles_all)) partition_.settle(partition_.data().clock());
  settle_held();
  work_.effects.for_streams().settled.emplace(partition_.id,
                                              node_.region);  // the streams to other regions begin here now
}

// -- acknowledgements (rules 6 and 7)

void Coordinator::settle_one(const Dot& dot) {
  ensure(active_, "a coordinator settles updates once it has taken over");
  const auto* pending = partition_.pending(dot);
  if (pending != nullptr && !verdicts_.may_tell_outcomes()) return;  // Verdicts::take_released() returns it
  const auto entered = partition_.unsettled().find(dot);
  if (entered != partition_.unsettled().end()) answers_.note_settled(entered->second.stamp);
  if (pending != nullptr) {
    const Key key = pending->key;
    if (!partition_.carry_out(dot)) return;  // tried again by the next recount()
    key_waits_.note_settled(key);
    work_.awaited.note_change(key);
    progress_.note_carried_out(dot);
  }
  partition_.settle(dot);
  arrivals_.settled(dot);
  progress_.note_settled(dot.actor);
}

// The opening has the form of a superseded write that had no value, which every version reads. If there is no
// room for it, the next recount() tries again.
void Coordinator::write_opening(const Key& key) {
  const Dot dot{node_.actor(), partition_.last_of(node_.actor()) + 1};
  crdt::Delta delta;
  delta.key = key;
  delta.dots.insert(dot);
  const Bytes bytes = crdt::encode(delta);
  const Entry entry{next_stamp(), {}, bytes, epoch_, Verdict::superseded, kFinal};
  if (partition_.merge(epoch_, entry, delta) != Merged::merged) return;
  verdicts_.note_opening(dot);
  send_entered(dot, entry);
}

// Takes the next step of a closed takeover (rule 12).
void Coordinator::release_verdicts() {
  verdicts_.forget_held();
  if (const Key* key = verdicts_.opening_due()) write_opening(*key);
  for (const Dot& dot : verdicts_.take_released())
    if (quorum_.holds(dot)) settle_one(dot);
}

void Coordinator::settle_held() {
  release_verdicts();
  std::vector<Dot> held;
  for (const auto& [dot, entry] : partition_.unsettled())
    if (quorum_.holds(dot)) held.push_back(dot);
  for (const Dot& dot : held) settle_one(dot);
  settle_bulk();
  serve();
}

void Coordinator::settle_acked(const crdt::DotSet& dots) {
  release_verdicts();
  std::vector<Dot> held;
  for (const auto& entry : dots.entries()) {
    const auto& unsettled = partition_.unsettled();
    for (auto at = unsettled.lower_bound({entry.actor, 0});
         at != unsettled.end() && at->first.actor == entry.actor; ++at) {
      if (at->first.counter > entry.last()) break;
      if (dots.contains(at->first) && quorum_.holds(at->first)) held.push_back(at->first);
    }
  }
  for (const Dot& dot : held) settle_one(dot);
  settle_bulk();
  serve();
}

// The keys of what an exchange brought are not known: it is settled as a whole, when W logs have all of it.
void Coordinator::settle_bulk() {
  const crdt::DotSet bulk = partition_.unsettled_bulk();
  if (bulk.empty() || !active_ || !quorum_.holds(bulk)) return;
  partition_.settle(bulk);
  answers_.note_settled(partition_.stamp());
  progress_.note_settled(bulk);
}

// An acknowledgement that came while its node had no vote counts once it has one.
void Coordinator::recount() {
  const Instant now = node_.now.monotonic;
  if (now - recounted_ < kRecountEvery) return;
  recounted_ = now;
  arrivals_.look(now, [this](const Dot& dot) { return partition_.is_unsettled(dot); });
  if (!partition_.unsettled().empty() || !partition_.unsettled_bulk().empty() || !answers_.empty() ||
      !key_waits_.empty())
    settle_held();
}

void Coordinator::on_own_durable_all(const crdt::DotSet& clock) {
  quorum_.note_own_promise(clock);
  progress_.note_acknowledged();
  if (deposed()) return;
  if (!active_) return try_activate();
  settle_acked(clock);
}

// The caller runs serve() behind the last one.
void Coordinator::on_own_durable(const Dot& dot) {
  quorum_.note_durable(dot);
  if (!unsynced_floors_.empty()) count_own_floors(dot);
  progress_.note_acknowledged();
  if (!active_ || deposed()) return;
  if (partition_.is_unsettled(dot) && quorum_.holds(dot)) settle_one(dot);
  release_verdicts();
}

void Coordinator::count_own_floors(const Dot& dot) {
  const auto fold = unsynced_floors_.extract(dot);
  if (fold.empty()) return;
  quorum_.note_durable(fold.mapped());
  if (!deposed()) settle_bulk();
}

void Coordinator::on_room() {
  if (active_ && !partition_.pending().empty() && !deposed()) settle_held();
}

void Coordinator::on_merged() {
  if (!active_ || deposed()) return;
  key_waits_.release_held_back();
  settle_held();
}

void Coordinator::on_ack(NodeNumber from, const Ack& ack) {
  Follower* follower = quorum_.find(from);
  if (follower == nullptr || ack.epoch != epoch_ || deposed()) return;
  follower->stream.acknowledge(node_.now.monotonic, partition_.outbox(), ack.dots);
  note_vote(*follower);
  progress_.note_acknowledged();
  if (!active_) return;
  if (!ack.judged.empty()) on_judged(*follower, ack.judged);
  settle_acked(ack.dots);
  if (!follower->stream.caught_up(partition_.outbox())) pump(*follower);
}

// Conditional writes wait at the replica until it hears that they are settled; if they are already, it missed
// that, and is told again.
void Coordinator::on_judged(Follower& follower, const crdt::DotSet& dots) {
  verdicts_.note_acknowledged(follower, dots);
  std::vector<Dot> held;
  dots.each([&](const Dot& dot) {
    if (!partition_.is_unsettled(dot))
      progress_.repeat(dot.actor);
    else if (quorum_.holds(dot))
      held.push_back(dot);
    return true;
  });
  for (const Dot& dot : held) settle_one(dot);
}

void Coordinator::note_vote(Follower& follower) const {
  follower.voted = std::max(follower.voted, std::optional(node_.peers.find(follower.node)->revision));
}

void Coordinator::on_send_again(NodeNumber from, const Epoch& epoch) {
  Follower* follower = quorum_.find(from);
  if (follower == nullptr || epoch != epoch_ || deposed() || !active_) return;
  follower->stream.go_back();
  pump(*follower);
}

void Coordinator::on_stands(NodeNumber from, uint64_t round) {
  Follower* follower = quorum_.find(from);
  if (follower == nullptr || deposed() || !active_) return;
  follower->stands_round = std::max(follower->stands_round, round);
  note_vote(*follower);
  serve();
}

void Coordinator::on_progress_lost(NodeNumber from, const Epoch& epoch) {
  Follower* follower = quorum_.find(from);
  if (follower != nullptr && epoch == epoch_) follower->progress_whole = true;
}

void Coordinator::on_raised(NodeNumber from, const Raised& raised) {
  if (raised.epoch != epoch_ || deposed() || quorum_.find(from) == nullptr) return;
  markers_->handle_raised(from, raised);
}

void Coordinator::on_peer_up(NodeNumber peer) {
  Follower* follower = quorum_.find(peer);
  if (follower == nullptr || deposed()) return;
  follower->stream.go_back();
  follower->progress_whole = true;
  if (!follower->promise_counts)
    prepare(*follower);
  else if (active_)
    pump(*follower);
  if (active_ && !key_waits_.empty()) serve();
}

// Rule 16: what its earlier start acknowledged is sent again.
void Coordinator::on_forgot(NodeNumber peer) {
  Follower* follower = quorum_.find(peer);
  if (follower == nullptr) return;
  follower->stream.forget();
  verdicts_.forget(*follower);
  markers_->forget(peer);
  follower->open_promise.reset();
  follower->promise_counts = false;
  follower->voted.reset();
  follower->stands_round = 0;
}

// -- streams: fresh writes take the same path as everything that a replica still lacks

void Coordinator::send_entered(const Dot& dot, Fresh&& fresh) {
  ensure(partition_.outbox().end() > 0, "an update that has entered is in the outbox");
  work_.effects.logged(node_.store.log_end(), partition_.id, dot);
  if (!active_) return;  // A lone write leaves when the takeover has ended.
  fresh.sequence = partition_.outbox().end() - 1;
  for (Follower& follower : quorum_.followers())
    if (node_.peers.up(follower.node)) pump(follower, &fresh);
}

void Coordinator::send_fresh(NodeNumber to, Fresh& fresh) {
  const bool has_value = fresh.forward != nullptr && fresh.forward->via == to;
  if (!has_value && !fresh.append.empty()) return work_.out.send_encoded(to, fresh.append);
  Append append{partition_.id, epoch_, {fresh.entry}, fresh.over, fresh.replaced};
  if (has_value) {
    append.entries.front().delta.remove_suffix(fresh.value_bytes);
    append.value_of_forward = fresh.forward->token;
  }
  const size_t bytes =
      kAppendFixedBytes + fresh.entry.request_id.size() + append.entries.front().delta.size();
  // Copying a large update twice takes longer than encoding the few fields around it again.
  if (has_value || bytes >= kSharedAppendBytesMax) return work_.out.send(to, append, bytes);
  fresh.append.reserve(bytes);
  encode(append, fresh.append);
  work_.out.send_encoded(to, fresh.append);
}

void Coordinator::pump(Follower& follower, Fresh* fresh) {
  ensure(active_, "only an active coordinator sends updates");
  if (!node_.peers.up(follower.node)) return;
  sequences_.clear();
  // A replica that is to come gets what is settled only: it could keep an increment that all others have lost
  // and a client has therefore repeated.
  const bool gets_all = follower.rings != 0 || canary(Canary::learners_get_all);
  const auto may_leave = [&](const storage::Outbox::Entry& entry) {
    return gets_all || partition_.settled().contains(entry.dot);
  };
  follower.stream.take(node_.now.monotonic, partition_.outbox(), kPumpBytes, may_leave, sequences_);
  if (sequences_.empty()) return;
  if (sequences_.size() == 1 && fresh != nullptr && sequences_.front() == fresh->sequence)
    return send_fresh(follower.node, *fresh);
  Append append{partition_.id, epoch_, {}};
  std::vector<Partition::Sendable> read;
  read.reserve(sequences_.size());
  for (const uint64_t sequence : sequences_) {
    auto sendable = partition_.read(partition_.outbox().at(sequence));
    if (!sendable) {  // its segment is gone: an exchange brings it
      partition_.outbox().lose(partition_.outbox().at(sequence));
      continue;
    }
    read.push_back(std::move(*sendable));
  }
  size_t bytes = 0;  // A replica may serve its clients between two messages, but not within one.
  for (const auto& sendable : read) {
    append.entries.push_back(sendable.entry(epoch_));
    bytes += sendable.record.delta.size();
    if (bytes < node_.clears.append_bytes_max) continue;
    work_.out.send(follower.node, append);
    append.entries.clear();
    bytes = 0;
  }
  if (!append.entries.empty()) work_.out.send(follower.node, append);
}

// Tells a replica to fetch the partition when it lacks updates that the outbox does not have any more.
void Coordinator::ask_for_exchange(Follower& follower) {
  const Instant now = node_.now.monotonic;
  // A promise that names late updates counts only after the takeover has opened, which may take this
  // exchange.
  const bool promised = follower.promise_counts || (follower.open_promise && verdicts_.waits_for_exchange());
  if (!promised || now - follower.exchange_asked < kExchangeEvery) return;
  if (canary(Canary::replica_not_exchanged)) return;
  if (follower.stream.acked().covers(partition_.data().clock())) return;
  follower.exchange_asked = now;
  const crdt::DotSet lacks = crdt::minus(partition_.data().clock(), follower.stream.acked());
  if (partition_.outbox().can_deliver(lacks)) return;
  work_.out.send(follower.node, NeedExchange{partition_.id, epoch_});
}

// -- timers

bool Coordinator::tick() {
  if (deposed()) return true;
  tick_followers();
  tick_weak_writes();
  if (!active_) {
    key_waits_.expire(Errc::timeout, "nothing was done: an earlier write of the key waits for a quorum",
                      node_.now.monotonic);
    key_waits_.forget_released();
    answers_.expire();
    try_activate();  // a promise may count since its node has a vote again
    return true;
  }
  recount();
  session_waits_.tick();
  resume_sessions();
  markers_->tick();
  if (verdicts_.all_held()) log_entered();
  if (verdicts_.may_tell_outcomes()) progress_.tick();  // a Progress says that its epoch has entered
  ask_for_votes();
  if (is_cut_off(node_, partition_.id) && (!quorum_.reaches() || may_be_passed_over())) {
    key_waits_.shorten_deadlines();
    answers_.shorten_deadlines();
  }
  key_waits_.expire(Errc::timeout,
                    quorum_.reaches() ? "the request timed out before earlier writes were committed"
                                      : "nothing was done: too few replicas of the key are up for a write",
                    node_.now.monotonic);
  key_waits_.run_released([this](const auto&... request) { execute(request...); });
  run_due_transactions();
  snapshot_reads_.expire(Errc::timeout, "the request timed out during large reads of its key",
                         node_.now.monotonic);
  answers_.expire();
  return !idle();
}

// Replicas that are away bring news when they are back.
bool Coordinator::idle() const {
  const auto done = [this](const Follower& f) {
    return !node_.peers.up(f.node) ||
           (f.promise_counts && !f.progress_whole && f.stream.behind(partition_.outbox()) == 0);
  };
  return active_ && partition_.has_logged_entered(epoch_) && answers_.empty() && key_waits_.empty() &&
         snapshot_reads_.empty() && session_waits_.empty() && markers_->idle() && !handover_.stands() &&
         progress_.idle() && partition_.unsettled().empty() && partition_.unsettled_bulk().empty() &&
         std::ranges::all_of(quorum_.followers(), done);
}

// A full disk takes only removes. If no write can be committed without such a replica, the writes that it has
// refused must not keep the removes behind them out of its stream's window.
void Coordinator::tick_followers() {
  const Instant now = node_.now.monotonic;
  const auto is_full = [this](const Follower& one) { return node_.peers.find(one.node)->full; };
  const auto has_room = [&](const Follower& one) { return node_.peers.up(one.node) && !is_full(one); };
  const auto needs_full_replicas = [&] {
    return 1 + std::ranges::count_if(quorum_.followers(), has_room) < int64_t{quorum_.members().w()};
  };
  for (Follower& follower : quorum_.followers()) {
    if (!node_.peers.up(follower.node)) continue;
    // While its promise waits for the rest of what it names, the next part is asked for.
    const bool asks = !follower.promise_counts && !canary(Canary::promise_asked_once);
    const Instant judged_at =
        now - node_.peers.delay(node_.now, follower.node);  // A slow link is not asked twice.
    if (asks && judged_at - follower.asked > (follower.open_promise ? kPartEvery : kPrepareEvery))
      prepare(follower);
    if (!active_) continue;
    const Duration patience = kStreamPatience + node_.peers.merge_pause(node_.now);
    if (follower.stream.stalled(judged_at, partition_.outbox(), patience)) follower.stream.rewind();
    if (is_full(follower) && needs_full_replicas()) follower.stream.open_window();
    pump(follower);
    ask_for_exchange(follower);
    verdicts_.send_again(follower);
  }
}

// -- handover

bool Coordinator::nearly_has_all(NodeNumber node) const {
  const Follower* follower = quorum_.find(node);
  if (follower == nullptr || !follower->promise_counts) return false;
  const storage::Outbox& outbox = partition_.outbox();
  const uint64_t behind = follower->stream.behind(outbox);
  if (behind > kHandoverEntriesMax ||
      outbox.bytes_between(outbox.end() - behind, outbox.end()) > kHandoverBytesMax)
    return false;
  // Updates that this log has not synced were told to nobody. On a full disk they may stay so for long.
  const crdt::DotSet& acked = follower->stream.acked();
  const crdt::DotSet& needed = quorum_.own_durable();
  return acked.covers(needed) || outbox.can_deliver(crdt::minus(needed, acked));
}

void Coordinator::hand_over(NodeNumber to) {
  if (!active_ || !handover_.stand(node_.now.monotonic)) return;
  if (answers_.empty() && key_waits_.empty()) give_up(to);
}

void Coordinator::give_up(NodeNumber to) {
  if (handover_.take_turn(node_.now.monotonic)) work_.out.send(to, Handover{partition_.id, epoch_});
}

}  // namespace atolldb::region
