#include "region/core/coordinator/key_scheduler.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/encoding/digest.h"
#include "crdt/replica/expiry.h"
#include "region/core/coordinator/retries.h"
#include "region/core/coordinator/watch_tokens.h"
#include "region/core/operations/reads.h"
#include "region/request/arguments.h"

namespace atolldb::region {

namespace {
// A transaction runs in time slices (turns) of about 10 ms. A turn has this many steps for each row of the
// setting ClearSteps::at_once_max, so simulated nodes with a small setting pause small transactions, too.
constexpr uint64_t kStepsOfTurnByRow = 3'000;
// Only the first turn has the full length, so that small transactions need not pause and can share an update.
// Later turns are shorter by this factor, because the requests of all other keys wait during a turn.
constexpr uint64_t kShortTurnsInTurn = 10;
// A draft (a transaction's buffered writes) is large if it has changed this many times at_once_max rows, or
// has this many bytes of replies. To bound memory, a node lets the large drafts of only one transaction grow.
constexpr size_t kRowsOfLargeDraftByRow = 130, kReplyBytesOfLargeDraft = 64U << 20;
// This limits the total size of the requests whose writes a node's unfinished transactions are buffering.
constexpr size_t kOpenDraftBytesMax = 256U << 20;
// A draft's provisional dots lie this far ahead, to avoid the dots that other keys get while it pauses.
constexpr uint64_t kProvisionalAhead = uint64_t{1} << 32;
// A larger reply ends its batch, because the update has to carry the replies of all its guarded writes.
constexpr size_t kSharedReceiptBytesMax = 64U << 10;

constexpr const char* kHoldHasEnded =
    "the transaction has lost its hold on the key: its earlier commands on the key have taken effect, and "
    "this command has not";
constexpr const char* kDraftWasLost =
    "the command has lost its hold on one of its keys, and nothing was done to that key; try again";

// Version 0.4 sends the commands on a locked key several times, and expects the same random choices each
// time.
uint64_t seed_of(const Request& request, Prng& random) {
  if (is_batched(request.op)) return 0;
  if (!request.passes_holds || stays_open(request) || has_flag(request, TransactionFlag::continues))
    return random.next();
  return crdt::hash_of(name_of_transaction(request), request.key.bytes()).low;
}

uint64_t steps_of_turn(const NodeState& node, bool is_short) {
  return kStepsOfTurnByRow *
         std::max<uint64_t>(1, node.clears.at_once_max / (is_short ? kShortTurnsInTurn : 1));
}
}  // namespace

// A batch of requests on one key, with the state that is needed to resume the batch after a pause.
struct KeyBatch {
  KeyBatch(Term& term, const Request& first, const KeyDraft::Setting& setting)
      : batch(term.partition.data(), first.key, setting, *term.node.host.interpreter),
        name(name_of_transaction(first)),
        syncs(term.syncs),
        node_bytes_(term.work.load.open_draft_bytes) {}
  ~KeyBatch() { node_bytes_ -= bytes_; }
  KeyBatch(const KeyBatch&) = delete;
  KeyBatch& operator=(const KeyBatch&) = delete;

  // Counts one request of an unfinished transaction. Returns false if the requests of all unfinished
  // transactions on this node exceed kOpenDraftBytesMax.
  bool add_part(const Request& part) {
    parts += part.value.empty() ? 0 : 1;
    bytes_ += part.value.size();
    return (node_bytes_ += part.value.size()) <= kOpenDraftBytesMax;
  }
  // Records the key's expiry time before the batch pauses. Requires: `data` is set to the batch's time.
  void note_expiry(crdt::Replica& data, KeyView key) {
    if (!expires_ms) expires_ms = data.dated() ? crdt::life_of(data, key).until_ms : crdt::kNever;
  }

  Batch batch;
  const Bytes name;      // This name identifies the transaction across its requests and keys.
  const uint64_t syncs;  // This was Term::syncs when the batch began.
  // This is the key's expiry time. It is looked up only if the batch pauses or stays open.
  std::optional<uint64_t> expires_ms;
  // Counts the earlier requests whose commands have run in this batch. If there are any, it cannot restart.
  uint32_t parts = 0;
  // The present request has a place in the line of long scripts once it has paused inside a script.
  std::unique_ptr<ScriptTurns::Place> place;

 private:
  size_t& node_bytes_;
  size_t bytes_ = 0;
};

KeyScheduler::KeyScheduler(Term& term, ReadPath& reads, WritePath& writes, KeyWaits::Execute execute)
    : term_(term),
      reads_(reads),
      writes_(writes),
      execute_(std::move(execute)),
      waits_(term.node, term.work, term.partition, term.quorum, term.verdicts, term.replies),
      snapshot_reads_(term.node, term.work, term.partition, term.replies) {}

// -- When batches run

bool KeyScheduler::take(const Request& request, const ReplyTo& to, Instant deadline) {
  if (!waits_.hold(request, to, deadline, reads_.is_stale(request))) return false;
  if (runs_on_draft(request.op)) run_due();
  return true;
}

void KeyScheduler::run_ready() {
  waits_.run(execute_);
  run_due();
}

void KeyScheduler::run_released() {
  waits_.run_released(execute_);
  run_due();
}

void KeyScheduler::run_due() {
  while (const std::optional<Key> key = waits_.take_due()) {
    run_batch(*key, false);
    waits_.run_released(execute_);
  }
}

void KeyScheduler::take_turn(const ScriptTurns::Turn& turn) {
  if (!term_.active) return;
  if (turn.reads_snapshot) return read_snapshot(turn.key);
  const KeyWaits::Waiter* first = waits_.next_ready(turn.key);
  // Batched writes count no steps.
  if (first != nullptr && is_batched(first->request.op)) term_.work.scripts.spend(ScriptTurns::kStepsAtOnce);
  run_batch(turn.key, true);
  run_ready();
}

void KeyScheduler::expire(Errc code, const char* why, Instant due) {
  waits_.expire(code, why, due);
  snapshot_reads_.expire(
      code, code == Errc::timeout ? "the request timed out during large reads of its key" : why, due);
}

// -- One batch

// Runs or resumes the key's first request, lets later requests join its batch, and submits their one update.
void KeyScheduler::run_batch(const Key& key, bool has_turn) {
  KeyWaits::Waiter* first = waits_.next_ready(key);
  if (first == nullptr ||
      !(runs_on_draft(first->request.op) ||
        (is_guarded(first->request) && waits_.may_join_guarded(*first))) ||
      (runs_script(first->request.op) && !has_turn))
    return waits_.end_turn(key);
  // The batch waits if replicas or a checkpoint must catch up. On a full disk it runs, since it may delete.
  const storage::Store& store = term_.node.store;
  if (!term_.may_enter() || (!store.has_room() && !store.disk_full(storage::Room::plenty)))
    return waits_.pause(key);
  const auto fail = [&](const Error& error) {
    waits_.refuse(waits_.take_first(key), error);
    waits_.end_turn(key);
  };
  const std::shared_ptr<KeyBatch> paused = first->batch;
  if (const Status begun = begin_or_resume(*first); !begun) return fail(begun.error());
  const std::shared_ptr<KeyBatch> open = first->batch;
  Batch& batch = open->batch;
  // The WATCH token is checked when the request starts or restarts, but not when it resumes after a pause.
  if (open != paused && is_transaction(first->request.op) && !watch_token_of(first->request).empty() &&
      !watch_holds(term_, first->request)) {
    term_.replies.send(waits_.take_first(key).to, Response{});
    return waits_.end_turn(key);
  }
  if (wait_in_line(key, *open)) return;
  if (!first->request.value.empty() && !try_grow(open)) return pause(key, *open);
  const bool may_leave_queue = snapshot_reads_.takes(first->request);
  uint64_t steps_left = runs_script(first->request.op)
                            ? ScriptTurns::steps_of_turn(term_.node.clears.at_once_max, open != paused)
                            : steps_of_turn(term_.node, may_leave_queue || open == paused);
  auto ran = run_request(batch, first->request, steps_left);
  if (!ran) return fail(ran.error());
  if (!term_.work.kept_replies.has_room_for(first->request, batch.reply_bytes()))
    return fail({Errc::busy, kNoRoomToKeepReplies});
  if (ran->progress == Batch::Progress::paused) {
    line_up(*open);
    first->has_long_script |= open->place != nullptr;
    if (!may_leave_queue) return pause(key, *open);
    snapshot_reads_.add(waits_.take_first(key));
    return waits_.end_turn(key);
  }
  open->place.reset();
  std::vector<Finished> finished;
  finished.push_back({waits_.take_first(key), std::move(ran->response), ran->wrote});
  if (is_uncommitted(finished.front().waiter.request)) {
    keep_open(std::move(finished.front()), open);
    return waits_.end_turn(key);
  }
  // No request joins a batch that has paused, because the batch's timestamp is too old for later requests.
  for (const KeyWaits::Waiter* next = nullptr; !open->expires_ms && steps_left > 0;) {
    const Request& last = finished.back().waiter.request;
    if (has_flag(last, TransactionFlag::goes_on)) break;
    if (is_guarded(last) && bytes_of_values(finished.back().response) > kSharedReceiptBytesMax) break;
    if (next = waits_.next_ready(key); next == nullptr || !may_follow(last, *next, batch)) break;
    ran = run_request(batch, next->request, steps_left);
    if (!ran || ran->progress != Batch::Progress::ended) break;
    finished.push_back({waits_.take_first(key), std::move(ran->response), ran->wrote});
  }
  const Request& last = finished.back().waiter.request;
  if (has_flag(last, TransactionFlag::goes_on)) waits_.begin_hold(last, nullptr);
  term_.partition.data().note_passed(batch.draft().passed());
  std::optional<crdt::Delta> update = batch.draft().take_update(term_.next_dot());
  if (update && has_flag(finished.front().waiter.request, TransactionFlag::continues)) {
    forget_committed_parts();
    later_parts_[key] = update->dot();
  }
  // With no commit to wait for, the next batch would run at once, so a full batch yields the event loop.
  const bool yields = !update && batch.is_full() && is_batched(last.op);
  finish(finished, std::move(update), batch.draft().has_changes());
  yields ? waits_.pause(key) : waits_.end_turn(key);
}

// Begins or resumes the request's batch, and sets the replica's time for expiry checks to the batch's time.
//
// The batch's buffered writes (its draft) are outdated if a sync may have changed the key, or if the key has
// expired. Other regions may remove an expired key, even if the draft is about to extend the key's TTL.
Status KeyScheduler::begin_or_resume(KeyWaits::Waiter& first) {
  const Request& request = first.request;
  const bool continues = has_flag(request, TransactionFlag::continues);
  if (first.batch == nullptr &&
      !(continues && canary(Canary::lost_draft_commits) && !waits_.is_holder(request))) {
    if (term_.work.out.refused_forwards().overtakes(first.to)) return {Errc::unavailable, kWouldOvertake};
    const bool is_holder = waits_.is_holder(request);
    const bool is_held_by_other = !is_holder && waits_.is_held(request.key) && !is_plain_read(request);
    if ((continues && !is_holder) || is_held_by_other)
      return {Errc::busy,
              stays_open(request) || request.value.empty() || !continues ? kDraftWasLost : kHoldHasEnded};
    if (is_holder) first.batch = waits_.end_hold(request.key);
    const bool drops_parts = !continues && first.batch && first.batch->parts > 0;
    if (!continues) first.batch = nullptr;
    // A duplicate of the transaction's first request must not replace the draft that later requests built up.
    if (drops_parts && stays_open(request) && !request.value.empty()) return {Errc::busy, kDraftWasLost};
    // A delayed request of an earlier attempt may have dropped the buffered writes, or added to them.
    const bool only_renews =
        stays_open(request) && request.value.empty() && arg::PartsBefore::of(request) == 0;
    if (!only_renews && arg::PartsBefore::of(request) != (first.batch ? first.batch->parts : 0))
      return {Errc::busy, kDraftWasLost};
  }
  term_.raise_to_seen(request);
  const crdt::Hlc stamp = term_.next_stamp();
  if (KeyBatch* open = first.batch.get()) {
    if (open->syncs == term_.syncs && stamp.wall_ms() < open->expires_ms.value_or(crdt::kNever)) {
      term_.partition.data().set_time(open->batch.draft().stamp().wall_ms());
      return ok();
    }
    if (open->parts > 0) return {Errc::busy, kDraftWasLost};
  }
  term_.partition.data().set_time(stamp.wall_ms());
  KeyDraft::Setting setting{term_.next_dot(), stamp, term_.node.compatibility.dot_sharing()};
  if (!is_batched(request.op)) setting.first_dot.counter += kProvisionalAhead;
  if (is_batched(request.op)) setting.direct = &term_.partition.data();
  first.batch = std::make_shared<KeyBatch>(term_, request, setting);
  return ok();
}

// Returns false if the batch is large and has to wait until another transaction's large batch has ended.
bool KeyScheduler::try_grow(const std::shared_ptr<KeyBatch>& open) {
  const size_t rows_max = kRowsOfLargeDraftByRow * std::max<size_t>(1, term_.node.clears.at_once_max);
  if (open->batch.draft().rows_changed() <= rows_max && open->batch.reply_bytes() <= kReplyBytesOfLargeDraft)
    return true;
  if (term_.work.large_draft.expired()) term_.work.large_draft = open;
  return is_growing(*open);
}

bool KeyScheduler::is_growing(const KeyBatch& open) const {
  const std::shared_ptr<const KeyBatch> growing = term_.work.large_draft.lock();
  return growing && (growing.get() == &open || (!open.name.empty() && growing->name == open.name));
}

// Gives a script a place when it first pauses. If too many scripts are ahead, the script is cancelled, so
// that it needs no memory while it waits. Its key stays reserved.
void KeyScheduler::line_up(KeyBatch& open) {
  if (open.place || open.batch.paused_script() == nullptr) return;
  open.place = std::make_unique<ScriptTurns::Place>(term_.work.scripts);
  if (!open.place->may_run(0)) open.batch.cancel_script();
}

// Returns true if the key's turn has been put off until earlier scripts have ended. The node's one large
// batch never waits here, because those scripts may be waiting for it in try_grow().
bool KeyScheduler::wait_in_line(const Key& key, KeyBatch& open) {
  const ScriptRun* script = open.batch.paused_script();
  if (!open.place || open.place->may_run(script != nullptr ? script->memory_bytes() : 0) || is_growing(open))
    return false;
  open.place->wait({term_.partition.id, key});
  return true;
}

// Runs one request in the batch, and reports its work to ScriptTurns.
Result<Batch::Ran> KeyScheduler::run_request(Batch& batch, const Request& request, uint64_t& steps_left) {
  Work& work = term_.work;
  const uint64_t steps = steps_left;
  auto ran = batch.run(request, seed_of(request, work.prng), steps_left);
  work.scripts.spend(steps - steps_left);
  // The write of an SMOVE has held its member until now, and ends that hold.
  if (ran && ran->progress == Batch::Progress::ended && step_of(request) == MoveStep::finish) {
    ran->response.number = 1;
    waits_.release_member(request);
  }
  // A later transaction that watches the key must fail, although this write is not committed yet.
  if (ran && ran->progress == Batch::Progress::ended && !is_uncommitted(request) &&
      batch.draft().has_changes())
    work.watches.note_change(request.key, term_.now());
  return ran;
}

// Returns whether `next` may share the update of `last`. On a full disk, each request runs alone, because
// only deletes are accepted. A request also runs alone if its session has seen a later time than the batch's.
bool KeyScheduler::may_follow(const Request& last, const KeyWaits::Waiter& next, Batch& batch) const {
  const Request& request = next.request;
  const auto is_later = [&](const SeenIn& seen) {
    return crdt::Hlc{seen.stamp}.wall_ms() > batch.draft().stamp().wall_ms();
  };
  if (batch.is_full() || !term_.node.store.has_room() || std::ranges::any_of(request.seen, is_later) ||
      term_.work.out.refused_forwards().overtakes(next.to))
    return false;
  // finish() refuses the whole batch of a cancelled write, so such a write runs alone.
  if (may_be_cancelled(term_, last) || may_be_cancelled(term_, request)) return false;
  if (batch.draft().has_writes() && waits_.must_wake_between(last, request)) return false;
  if (is_batched(last.op)) return is_batched(request.op);
  if (!runs_on_draft(last.op)) return waits_.may_join_guarded(next);
  if (term_.node.compatibility.dot_sharing() != crdt::DotSharing::within_rows) return false;
  if (runs_script(last.op)) return runs_script(request.op);
  return is_transaction(request.op) && !request.passes_holds && !is_uncommitted(request) &&
         !term_.work.kept_replies.is_full() &&
         (watch_token_of(request).empty() || watch_holds(term_, request));
}

void KeyScheduler::pause(const Key& key, KeyBatch& open) {
  open.note_expiry(term_.partition.data(), key);
  term_.work.large_updates.note(term_.now(), open.batch.draft().rows_changed());
  waits_.pause(key);
}

// Ends one request of a transaction, and keeps its writes buffered. The request fails if a full disk would
// refuse them, so that a transaction does not remove a member from one key and then fail to add it here.
void KeyScheduler::keep_open(Finished&& part, const std::shared_ptr<KeyBatch>& open) {
  const Request& request = part.waiter.request;
  KeyDraft& draft = open->batch.draft();
  // Only the first commands need a read quorum. Afterwards, the transaction's lock keeps the key unchanged.
  const bool needs_confirming = open->parts == 0 && !request.value.empty();
  if (!open->add_part(request))
    return waits_.refuse(part.waiter,
                         {Errc::busy, "the open transactions of this node are too large; try again soon"});
  if (!term_.node.store.has_room())
    if (const auto update = draft.take_update(term_.next_dot()); update && !crdt::only_removes(*update))
      return waits_.refuse(part.waiter, {Errc::full, writes_.why_no_room()});
  open->note_expiry(term_.partition.data(), request.key);
  waits_.begin_hold(request, stays_open(request) ? open : nullptr);
  term_.partition.data().note_passed(draft.passed());
  if (!needs_confirming && !term_.is_damaged()) {
    term_.work.kept_replies.keep_rest(request, part.response, term_.work.prng, term_.now());
    return term_.replies.send(part.waiter.to, std::move(part.response));
  }
  finish({&part, 1}, std::nullopt);
}

// Hands a batch's update to the Committer, and answers its requests. A request that has only read waits for
// the update, too, because it may have seen the writes of the other requests.
void KeyScheduler::finish(std::span<Finished> all, std::optional<crdt::Delta>&& update, bool has_changes) {
  const auto refuse_all = [&](const Error& error) {
    for (const Finished& one : all) waits_.refuse(one.waiter, error);
  };
  if (term_.is_damaged()) return refuse_all({Errc::unavailable, kBeingRepaired});
  // Writes that cancel each other out still need a commit, because the later requests have seen them. That
  // includes unguarded writes which have joined a guarded write without effect.
  const auto needs_receipt = [](const Finished& one) { return is_guarded(one.waiter.request); };
  if (!update && all.size() > 1 && std::ranges::any_of(all, &Finished::wrote) &&
      std::ranges::any_of(all, needs_receipt)) {
    update = crdt::Delta{.key = all.front().waiter.request.key, .contexts = {term_.partition.data().clock()}};
    update->dots.insert(term_.next_dot());
  }
  const auto is_late = [this](const Finished& one) { return may_be_cancelled(term_, one.waiter.request); };
  if (update && std::ranges::any_of(all, is_late)) return refuse_all({Errc::busy, kIdMayBeCancelled});
  const Result<Bytes> encoded = update ? writes_.encode(*update) : Result<Bytes>(Bytes());
  if (!encoded) return refuse_all(encoded.error());
  if (update && term_.node.host.on_batch) {
    std::vector<const Request*> writes;
    for (const Finished& one : all)
      if (one.wrote) writes.push_back(&one.waiter.request);
    term_.node.host.on_batch(*encoded, writes);
  }
  std::vector<PendingAnswer> answers;
  Bytes receipts;
  answers.reserve(update ? all.size() : 0);
  for (auto& [waiter, response, wrote] : all) {
    const Request& request = waiter.request;
    if (!wrote) reads_.mark_if_behind(request, response);
    if (update && is_guarded(request)) Receipts::append(receipts, request, response, encoded->size());
    if (is_transaction(request.op))
      term_.work.kept_replies.keep_rest(request, response, term_.work.prng, term_.now());
    if (!update) {
      reads_.answer(request, waiter.to, waiter.deadline, std::move(response));
      continue;
    }
    PendingAnswer& answer =
        answers.emplace_back(writes_.answer_to(request, waiter.to, waiter.deadline, std::move(response)));
    // A request that has a receipt must not be rejected, or a node might send it again under the same id.
    if (answer.write = wrote || is_guarded(request); !wrote) answer.copies = 0;
  }
  if (!update) return;
  if (const Status committed = writes_.commit_draft(*update, *encoded, receipts, answers, has_changes);
      !committed)
    refuse_all(committed.error());
}

void KeyScheduler::forget_committed_parts() {
  std::erase_if(later_parts_,
                [this](const auto& part) { return !term_.partition.conditional.waits(part.second); });
}

void KeyScheduler::read_snapshot(const Key& key) {
  forget_committed_parts();
  const bool may_begin = !waits_.blocks_reads(key) && !later_parts_.contains(key);
  std::optional<SnapshotReads::Ended> ended =
      snapshot_reads_.run(key, term_.next_stamp(), steps_of_turn(term_.node, true), may_begin);
  // Spending this much keeps further paused requests out of this iteration of the event loop.
  term_.work.scripts.spend(ScriptTurns::kStepsAtOnce);
  if (!ended) return;
  if (ended->response.outcome != Outcome::done)
    return term_.replies.send(ended->waiter.to, std::move(ended->response));
  Finished read{std::move(ended->waiter), std::move(ended->response)};
  finish({&read, 1}, std::nullopt);
}

}  // namespace atolldb::region
