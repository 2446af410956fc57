// Implements the coordinator's election, its counting of acknowledgements, and its timers.

#include "region/core/coordinator/coordinator.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "crdt/base/small_vector.h"
#include "region/core/state/cut_off.h"
#include "region/core/state/key_observer.h"
#include "region/core/state/preload.h"

namespace atolldb::region {

namespace {
constexpr Duration kStopAwaitsLocksFor = Duration::millis(200);
constexpr Duration kPrepareEvery = Duration::millis(300);
constexpr Duration kPartEvery = Duration::millis(100);
constexpr Duration kRecountEvery = Duration::millis(500);
constexpr Duration kActiveWithin = Duration::seconds(3);

using HeldDots = SmallVector<Dot, 8>;

Epoch epoch_for(const NodeState& node, const Partition& partition, uint32_t stage, bool alone) {
  if (alone && canary("lone_without_promise")) return partition.highest();
  return {std::max(partition.highest().number + 1, first_number_of(stage)), node.self, node.own.start};
}
}  // namespace

Coordinator::Coordinator(const NodeState& node, Work& work, Partition& partition, uint32_t stage,
                         WeakAnswers& weak_answers, bool alone)
    : term_(node, work, partition, epoch_for(node, partition, stage, alone), stage),
      began_(node.now.monotonic),
      replicator_(term_),
      ring_change_(term_, replicator_),
      answers_(node, work, partition, term_.quorum, term_.replies),
      session_waits_(term_),
      watermarks_(std::make_shared<Watermarks>(
          term_,
          [this](crdt::Hlc stamp) {
            answers_.note_raised(stamp);
            answers_.serve();
          },
          [this](uint64_t time_ms) { return scheduler_.waits().locks().delays_expiry(time_ms); })),
      weak_(term_, answers_, weak_answers),
      committer_(term_, replicator_, answers_, weak_),
      reads_(term_, answers_, weak_, session_waits_, *watermarks_, [this] { log_entered(); }),
      writes_(term_, committer_, answers_, weak_, reads_,
              [this](const auto&... write) { scheduler_.waits().hold_removal(write...); }),
      scheduler_(term_, committer_, reads_, writes_, [this](const auto&... request) { execute(request...); }),
      incoming_(term_, committer_, scheduler_.waits(), scheduler_.cuts()),
      progress_(term_),
      handover_(node.peers.distance()),
      horizons_(term_),
      has_lone_clients_(alone) {
  if (term_.epoch != term_.partition.promised()) term_.partition.promise(term_.epoch);
  for (Follower& follower : term_.quorum.followers())
    if (term_.node.peers.up(follower.node)) prepare(follower);
}

bool Coordinator::is_late() const { return !term_.active && term_.now() - began_ > kActiveWithin; }

// -- The election (rules 3 to 5)

void Coordinator::prepare(Follower& follower) {
  follower.asked = term_.now();
  term_.work.out.send(follower.node,
                      Prepare{term_.partition.id, term_.epoch, term_.partition.data().clock()});
}

void Coordinator::on_promise(NodeNumber from, const Promise& promise) {
  Follower* follower = term_.quorum.find(from);
  if (follower == nullptr || promise.epoch != term_.epoch || deposed()) return;
  replicator_.lane().release();
  term_.partition.raise_stamp(promise.stamp);
  follower->open_promise = promise;
  note_vote(*follower);
  term_.partition.enter_epoch(promise.entered);
  follower->lost_epoch = promise.lost_epoch;
  // This replica may receive increments whose request ids the other replica has forgotten, so it treats those
  // ids as forgotten, too.
  term_.partition.request_ids.note_forgotten(promise.ids_forgotten_ms);
  term_.partition.note_changed();
  // The promise also acknowledges the updates that it names, even those that this replica still lacks. They
  // may count at once, because no new update is admitted until W replicas have the election's verdicts (its
  // decisions on pending conditional writes).
  follower->stream.acknowledge(term_.now(), term_.partition.backlog, promise.clock);
  on_caught_up();
}

void Coordinator::on_synced() {
  ++term_.syncs;
  delegation_.on_synced();
  term_.work.awaited.note_change_of_all();
  // Reads of the whole partition wait until W replicas have the sync's updates, so the followers are asked
  // without delay to fetch them.
  for (Follower& follower : term_.quorum.followers()) follower.exchange_asked = Instant{INT64_MIN / 2};
  if (term_.active) {
    answers_.note_committed(term_.partition.raise_stamp(term_.next_stamp()));
    if (!canary("sync_raises_no_floor")) term_.partition.last_changes.raise_floor(term_.partition.stamp());
    scheduler_.cuts().note_unknown_parts();
    scheduler_.records().load();
  }
  on_caught_up();
}

void Coordinator::on_caught_up() {
  count_promises();
  if (!term_.active)
    try_activate();
  else
    serve();
}

// A promise counts once this replica has fetched all updates that the promise names.
void Coordinator::count_promises() {
  for (Follower& follower : term_.quorum.followers()) {
    if (!follower.open_promise) continue;
    if (!has_all(*follower.open_promise) && !canary("promise_counts_too_early")) continue;
    const Promise promise = *std::exchange(follower.open_promise, std::nullopt);
    follower.promise_counts = true;
    follower.progress_whole = true;
    progress_.note_acknowledged();
    term_.partition.mark_committed(promise.committed);
    if (!canary("promise_lacks_watermarks")) term_.partition.remote.cover(promise.covered);
    answers_.note_committed(term_.partition.stamp());
    if (!term_.active) continue;
    progress_.note_committed(promise.committed);
    commit_acked(promise.clock);
    // The follower may have refused appends before it knew of this epoch's ring change, so they are resent.
    replicator_.lane().release();
    follower.stream.begin_again();
    replicator_.pump(follower);
  }
}

bool Coordinator::lacks_of(NodeNumber node) const {
  return std::ranges::any_of(term_.quorum.followers(), [&](const Follower& follower) {
    return follower.node == node && follower.open_promise && !has_all(*follower.open_promise);
  });
}

// Returns whether this replica has all updates that the promise names. For each pending conditional write, it
// needs a decision (verdict) that is at least as recent as the one in the promise.
bool Coordinator::has_all(const Promise& promise) const {
  if (!term_.partition.data().clock().covers(promise.clock)) return false;
  return std::ranges::all_of(
      promise.pending, [this](const auto& write) { return term_.verdicts.has(write.first, write.second); });
}

// The election decides which pending conditional writes take effect. These decisions must not contradict an
// earlier read, so the election waits for a promise from one replica of every read quorum (rule 12).
void Coordinator::try_activate() {
  const bool may_judge =
      term_.partition.conditional.pending().empty() || term_.quorum.has_promises_of_readers();
  if (term_.quorum.has_promises() && may_judge && term_.verdicts.judge_all()) activate();
}

// Logs that this epoch has begun to serve (rule 12). If the store has no room, the next tick tries again.
// Requires: W replicas have the election's decisions on pending conditional writes.
void Coordinator::log_entered() {
  if (term_.partition.epochs.has_logged_entered(term_.epoch) || !term_.partition.log_entered(term_.epoch))
    return;
  ring_change_.note_entered();
  term_.work.out.run_when(term_.partition.epochs.entered_at(), [weak = weak_from_this()] {
    if (const auto alive = weak.lock(); alive && !alive->deposed()) alive->answers_.serve();
  });
}

void Coordinator::activate() {
  ensure(!term_.active, "a coordinator takes over once");
  term_.active = true;
  ++term_.work.counted.elections;
  inherited_stamp_ = term_.partition.stamp();
  if (KeyObserver* observer = term_.work.key_observer) observer->after_term_change(term_.partition);
  // The partition's timestamp is raised above every watermark of earlier coordinators, because such a
  // watermark may have covered the timestamp of an uncommitted update that the election has found.
  term_.partition.raise_stamp(term_.next_stamp());
  answers_.note_committed(term_.partition.stamp());
  if (!canary("election_raises_no_floor")) term_.partition.last_changes.raise_floor(term_.partition.stamp());
  term_.node.note(LogLevel::debug, "coordinates partition=" + std::to_string(raw(term_.partition.id)) +
                                       " epoch=" + to_string(term_.epoch) + " in_flight=" +
                                       std::to_string(term_.partition.commits.uncommitted().size()));
  term_.verdicts.begin();
  scheduler_.cuts().note_unknown_parts();
  scheduler_.records().load();
  for (Follower& follower : term_.quorum.followers())
    if (follower.promise_counts) replicator_.pump(follower);
  if (canary("takeover_settles_all")) term_.partition.mark_committed(term_.partition.data().clock());
  commit_held();
  term_.work.effects.for_streams().committed.emplace(
      term_.partition.id,
      term_.node.region);  // The streams to other regions now start at this node.
}

// -- Acknowledgements (rules 6 and 7)

void Coordinator::commit_one(const Dot& dot) {
  ensure(term_.active, "a coordinator commits updates once it has taken over");
  Partition& partition = term_.partition;
  const bool is_conditional = partition.conditional.waits(dot);
  if (is_conditional && !term_.verdicts.may_tell_outcomes())
    return;  // The write is committed later, when Verdicts::take_released() returns it.
  const size_t pending_bytes = partition.conditional.pending_bytes();
  // If the write cannot be applied yet, the next recount() tries again.
  if (!commit_buffered(dot) && !commit_indexed(dot)) return;
  const bool is_streamed = replicator_.lane().report_commit(dot);
  if (is_conditional)
    progress_.note_carried_out(dot, pending_bytes - partition.conditional.pending_bytes(), is_streamed);
  progress_.note_committed(dot.actor, is_streamed);
}

bool Coordinator::commit_buffered(const Dot& dot) {
  const PlainWrite* write = term_.partition.commit_next(term_.epoch, dot);
  if (write == nullptr) return false;
  answers_.note_committed(write->stamp);
  wake_waiters_of(write->key);
  return true;
}

bool Coordinator::commit_indexed(const Dot& dot) {
  Partition& partition = term_.partition;
  if (const Commits::Uncommitted* update = partition.commits.find(dot))
    answers_.note_committed(update->stamp);
  if (const auto* pending = partition.conditional.find_pending(dot)) {
    const Key key = pending->key;
    const std::vector<Key> more_keys = pending->more_keys;
    if (!partition.carry_out(dot)) return false;
    wake_waiters_of(key);
    for (const Key& one : more_keys) wake_waiters_of(one);
    if (CommitRecords& records = scheduler_.records(); !records.empty()) {
      records.note_committed(key);
      for (const Key& one : more_keys) records.note_committed(one);
    }
  }
  partition.mark_committed(dot);
  incoming_.arrivals().committed(dot);
  return true;
}

void Coordinator::wake_waiters_of(KeyView key) {
  scheduler_.waits().note_committed(key);
  term_.work.awaited.note_change(key);
}

// Writes the opening, a no-op update that proves to later elections that this epoch has served (rule 12).
// Older nodes read it as a superseded write without a value. If the log is full, the next recount() retries.
void Coordinator::write_opening(const Key& key) {
  const Dot dot = term_.next_dot();
  crdt::Delta delta;
  delta.key = key;
  delta.dots.insert(dot);
  const Bytes bytes = crdt::encode(delta);
  const Entry entry{term_.next_stamp(), {}, bytes, term_.epoch, Verdict::superseded, kFinal};
  if (committer_.commit({key, dot, entry, &delta}) == Merged::merged) term_.verdicts.note_opening(dot);
}

// Writes the epoch's no-op update when due, and commits the conditional writes that waited for it (rule 12).
void Coordinator::release_verdicts() {
  term_.verdicts.forget_held();
  if (const Key* key = term_.verdicts.opening_due()) write_opening(*key);
  for (const Dot& dot : term_.verdicts.take_released())
    if (term_.quorum.holds(dot)) commit_one(dot);
}

void Coordinator::commit_held() {
  replicator_.lane().release();
  release_verdicts();
  HeldDots held;
  for (const auto& [dot, entry] : term_.partition.commits.uncommitted())
    if (term_.quorum.holds(dot)) held.push_back(dot);
  for (const Dot& dot : held) commit_one(dot);
  commit_bulk();
  serve();
}

void Coordinator::commit_acked(const crdt::DotSet& dots) {
  replicator_.lane().release();
  release_verdicts();
  HeldDots held;
  for (const auto& entry : dots.entries()) {
    const auto& uncommitted = term_.partition.commits.uncommitted();
    for (auto at = uncommitted.lower_bound({entry.actor, 0});
         at != uncommitted.end() && at->first.actor == entry.actor; ++at) {
      if (at->first.counter > entry.last()) break;
      if (dots.contains(at->first) && term_.quorum.holds(at->first)) held.push_back(at->first);
    }
  }
  for (const Dot& dot : held) commit_one(dot);
  commit_bulk();
  serve();
}

// An anti-entropy sync does not say which key each update belongs to, so its updates commit all together.
void Coordinator::commit_bulk() {
  if (term_.partition.commits.bulk().empty()) return;
  const crdt::DotSet bulk = term_.partition.commits.bulk();
  if (!term_.active || !term_.quorum.holds(bulk)) return;
  term_.partition.mark_committed(bulk);
  answers_.note_committed(term_.partition.stamp());
  progress_.note_committed(bulk);
}

// Recounts acknowledgements regularly, because those of a non-voting node count once the node can vote.
void Coordinator::recount() {
  const Instant now = term_.now();
  if (now - recounted_ < kRecountEvery) return;
  recounted_ = now;
  incoming_.arrivals().look(now,
                            [this](const Dot& dot) { return term_.partition.commits.is_uncommitted(dot); });
  if (!term_.partition.commits.uncommitted().empty() || !term_.partition.commits.bulk().empty() ||
      !answers_.empty() || !scheduler_.waits().empty())
    commit_held();
}

void Coordinator::on_own_durable_all(const crdt::DotSet& clock) {
  term_.quorum.note_own_promise(clock);
  progress_.note_acknowledged();
  if (deposed()) return;
  if (!term_.active) return try_activate();
  commit_acked(clock);
}

void Coordinator::on_own_durable(const Dot& dot) {
  term_.quorum.note_durable(dot);
  if (const auto floors = incoming_.take_floors(dot)) {
    term_.quorum.note_durable(*floors);
    if (!deposed()) commit_bulk();
  }
  progress_.note_acknowledged();
  if (!term_.active || deposed()) return;
  if (term_.partition.commits.is_uncommitted(dot) && term_.quorum.holds(dot)) commit_one(dot);
  release_verdicts();
}

void Coordinator::on_room() {
  if (term_.active && term_.partition.conditional.has_indexed() && !deposed()) commit_held();
}

void Coordinator::preload() const {
  preload_between(term_, answers_);
  preload_object(progress_);
}

void Coordinator::on_stream_vote(const StreamVote& vote) {
  const bool has_quorum = vote.kind == StreamVote::Kind::quorum;
  if (!has_quorum) {
    replicator_.lane().close();
    replicator_.lane().record(vote);
  }
  if (term_.partition.commits.is_uncommitted(vote.dot) && (has_quorum || term_.quorum.holds(vote.dot)))
    commit_one(vote.dot);
  if (vote.kind == StreamVote::Kind::applied) pump_if_behind(*term_.quorum.find(vote.node));
  has_new_votes_ = true;
}

void Coordinator::pump_if_behind(Follower& follower) {
  replicator_.lane().close();
  if (!follower.stream.caught_up(term_.partition.backlog)) replicator_.pump(follower);
}

void Coordinator::on_merged() {
  if (deposed()) return;
  if (!term_.active) {
    // The candidate has had to skip the key's further updates, so it asks for them without delay.
    for (Follower& follower : term_.quorum.followers())
      if (follower.open_promise) prepare(follower);
    return;
  }
  scheduler_.records().load();
  scheduler_.records().settle_deferred();
  scheduler_.waits().release_held_back();
  commit_held();
}

void Coordinator::on_ack(NodeNumber from, const Ack& ack) {
  Follower* follower = term_.quorum.find(from);
  if (follower == nullptr || ack.epoch != term_.epoch || deposed()) return;
  replicator_.lane().release();
  follower->stream.acknowledge(term_.now(), term_.partition.backlog, ack.dots);
  note_vote(*follower);
  progress_.note_acknowledged();
  if (!term_.active) return;
  if (!ack.judged.empty()) on_judged(*follower, ack.judged);
  commit_acked(ack.dots);
  pump_if_behind(*follower);
}

// Handles a follower's acknowledgement of conditional writes, which stay pending there until it hears of
// their commit. If such a write is committed already, the follower has missed the news and is notified again.
void Coordinator::on_judged(Follower& follower, const crdt::DotSet& dots) {
  term_.verdicts.note_acknowledged(follower, dots);
  HeldDots held;
  const auto count = [&](const Dot& dot) {
    if (!term_.partition.commits.is_uncommitted(dot))
      progress_.repeat(dot.actor);
    else if (term_.quorum.holds(dot))
      held.push_back(dot);
    return true;
  };
  dots.each(std::cref(count));
  for (const Dot& dot : held) commit_one(dot);
}

void Coordinator::note_vote(Follower& follower) const {
  follower.voted = std::max(follower.voted, std::optional(term_.node.peers.find(follower.node)->revision));
}

void Coordinator::on_send_again(NodeNumber from, const Epoch& epoch) {
  Follower* follower = term_.quorum.find(from);
  if (follower == nullptr || epoch != term_.epoch || deposed() || !term_.active) return;
  replicator_.lane().release();
  follower->stream.go_back();
  replicator_.pump(*follower);
}

void Coordinator::on_stands(NodeNumber from, uint64_t round) {
  Follower* follower = term_.quorum.find(from);
  if (follower == nullptr || deposed() || !term_.active) return;
  follower->stands_round = std::max(follower->stands_round, round);
  note_vote(*follower);
  serve();
}

void Coordinator::on_progress_lost(NodeNumber from, const Epoch& epoch) {
  Follower* follower = term_.quorum.find(from);
  if (follower != nullptr && epoch == term_.epoch) follower->progress_whole = true;
}

void Coordinator::on_raised(NodeNumber from, const Raised& raised) {
  if (raised.epoch != term_.epoch || deposed() || term_.quorum.find(from) == nullptr) return;
  watermarks_->handle_raised(from, raised);
}

void Coordinator::on_peer_up(NodeNumber peer) {
  Follower* follower = term_.quorum.find(peer);
  if (follower == nullptr || deposed()) return;
  replicator_.lane().release();
  follower->stream.go_back();
  follower->progress_whole = true;
  if (!follower->promise_counts)
    prepare(*follower);
  else if (term_.active)
    replicator_.pump(*follower);
  if (term_.active && !scheduler_.waits().empty()) serve();
}

void Coordinator::on_forgot(NodeNumber peer) {
  Follower* follower = term_.quorum.find(peer);
  if (follower == nullptr) return;
  replicator_.lane().release();
  follower->stream.forget();
  term_.verdicts.forget(*follower);
  watermarks_->forget(peer);
  follower->open_promise.reset();
  follower->promise_counts = false;
  follower->voted.reset();
  follower->stands_round = 0;
}

// -- Timers

bool Coordinator::tick() {
  if (deposed()) return true;
  replicator_.lane().close();
  tick_followers();
  resume_weak_writes();
  if (!term_.active) {
    scheduler_.waits().expire(
        Errc::timeout, "nothing was done: an earlier write of the key waits for a quorum", term_.now());
    scheduler_.waits().forget_released();
    answers_.expire();
    // The election may succeed without a new promise, if a node that has promised can vote again.
    try_activate();
    return true;
  }
  recount();
  if (replicator_.lane().take_news()) {
    progress_.note_acknowledged();
    answers_.serve();
  }
  session_waits_.tick();
  resume_sessions();
  scheduler_.records().tick();
  scheduler_.cuts().tick();
  watermarks_->tick();
  if (term_.verdicts.all_held()) log_entered();
  // A Progress message implies that this epoch has begun to serve, so none may be sent earlier (rule 12).
  if (term_.verdicts.may_tell_outcomes()) progress_.tick();
  ring_change_.tick();
  delegation_.tick();
  if (is_cut_off(term_.node, term_.partition.id) &&
      (!term_.quorum.reaches() || term_.quorum.may_be_passed_over())) {
    scheduler_.waits().shorten_deadlines();
    answers_.shorten_deadlines();
  }
  scheduler_.expire(Errc::timeout,
                    term_.quorum.reaches()
                        ? "the request timed out before earlier writes were committed"
                        : "nothing was done: too few replicas of the key are up for a write",
                    term_.now());
  if (handing_over() || term_.node.leaving) scheduler_.waits().interrupt_long_scripts();
  // The requests that would end the locks may be queued at their senders, behind requests that a stopping
  // node refuses. Its successor lets such transactions begin again, or inherits their prepared updates.
  if (term_.node.leaving && scheduler_.waits().awaits_holder() &&
      term_.now() - term_.node.drain_began > kStopAwaitsLocksFor + term_.node.peers.distance() * 6 &&
      !canary("stop_awaits_locks"))
    term_.work.load.gives_up_locks = true;
  if (handover_.is_slow(term_.now()) && !term_.node.leaving && term_.quorum.reaches() &&
      !canary("pause_awaits_queues"))
    scheduler_.waits().return_unstarted();
  scheduler_.run_released();
  answers_.expire();
  return !idle() || delegation_.is_running();
}

Instant Coordinator::next_tick() const {
  const NodeState& node = term_.node;
  if (node.leaving || node.host.withdraws || node.rings.moves(term_.partition.id)) return term_.now();
  const bool may_rest = scheduler_.is_idle() && session_waits_.empty() && watermarks_->idle() &&
                        !handover_.stands() && !delegation_.is_running();
  return may_rest ? progress_.next_tick(!answers_.empty()) : term_.now();
}

// Replicas that are down do not keep the coordinator busy, because their return restarts the ticks.
bool Coordinator::idle() const {
  const auto done = [this](const Follower& f) {
    return !term_.node.peers.up(f.node) ||
           (f.promise_counts && !f.progress_whole && f.stream.behind(term_.partition.backlog) == 0);
  };
  return term_.active && term_.partition.epochs.has_logged_entered(term_.epoch) && answers_.empty() &&
         scheduler_.is_idle() && session_waits_.empty() && watermarks_->idle() && !handover_.stands() &&
         progress_.idle() && !term_.partition.commits.any_uncommitted() && replicator_.lane().is_idle() &&
         std::ranges::all_of(term_.quorum.followers(), done);
}

// While updates that a promise names are missing, each repeated Prepare asks for the next portion of them.
void Coordinator::tick_followers() {
  for (Follower& follower : term_.quorum.followers()) {
    if (!term_.node.peers.up(follower.node)) continue;
    // The link's queueing delay is subtracted, so that a replica behind a slow link is not asked twice.
    const Instant judged_at = term_.now() - term_.node.peers.delay(term_.node.now, follower.node);
    const bool asks = !follower.promise_counts && !canary("promise_asked_once");
    if (asks && judged_at - follower.asked > (follower.open_promise ? kPartEvery : kPrepareEvery))
      prepare(follower);
    if (!term_.active) continue;
    replicator_.tick(follower);
    term_.verdicts.send_again(follower);
  }
}

// -- Handover

void Coordinator::hand_over(NodeNumber to) {
  const Peer* heir = term_.node.peers.find(to);
  const bool is_delayed = heir != nullptr && heir->round_trips.is_slow();
  if (!term_.active || !handover_.stand(term_.now(), is_delayed ? heir->round_trips.latest() : Duration{}))
    return;
  // A full node may be unable to apply its pending writes, and the requests behind them would never drain.
  if (is_drained() || (term_.node.full && !term_.partition.conditional.pending().empty())) give_up(to);
}

void Coordinator::give_up(NodeNumber to) {
  if (handover_.take_turn(term_.now())) term_.work.out.send(to, Handover{term_.partition.id, term_.epoch});
}

}  // namespace atolldb::region
