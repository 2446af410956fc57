#include "region/core/scheduler/key_scheduler.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/encoding/digest.h"
#include "region/core/commit/cache_room.h"
#include "region/core/commit/retries.h"
#include "region/core/operations/checked_write.h"
#include "region/core/operations/reads.h"
#include "region/core/replica/origin.h"
#include "region/core/scheduler/key_batch.h"
#include "region/core/scheduler/watch_tokens.h"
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
constexpr size_t kRowsOfFurtherKey = 4;  // The draft of a key needs as much memory as this many rows.
// A draft's provisional dots lie this far ahead, to avoid the dots that other keys get while it pauses.
constexpr uint64_t kProvisionalAhead = uint64_t{1} << 32;
// A larger reply ends its batch, because the update has to carry the replies of all its guarded writes.
constexpr size_t kSharedReceiptBytesMax = 64U << 10;
// An update of this size gets more time for its commit, as if its rows had at most kBytesLikeRow each.
constexpr size_t kSlowCommitBytesMin = 20U << 20;

bool has_several_keys(const KeyWaits::Waiter& waiter) { return waiter.claim && waiter.claim->has_several(); }
bool has_whole_group(const KeyWaits::Waiter& waiter) { return waiter.claim && waiter.claim->is_whole(); }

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

// A replay with a larger W waits for the copies of its original's update, so it shares no other update.
bool wants_further_copies(const Term& term, const Request& request) {
  return arg::HasChecks::of(request) && write_quorum(request) > term.quorum.members().w();
}
}  // namespace

KeyScheduler::KeyScheduler(Term& term, Committer& committer, ReadPath& reads, WritePath& writes,
                           KeyWaits::Execute execute)
    : term_(term),
      reads_(reads),
      writes_(writes),
      execute_(std::move(execute)),
      waits_(term.node, term.work, term.partition, term.quorum, term.verdicts, term.replies),
      cuts_(term, reads, waits_, [this] { return records_.open_parts(); }),
      records_(term, waits_, committer, writes, reads, cuts_),
      snapshot_reads_(term.node, term.work, term.partition, term.replies) {}

// -- When batches run

bool KeyScheduler::take(const Request& request, const ReplyTo& to, Instant deadline) {
  if (!waits_.hold(request, to, deadline, reads_.is_stale(request))) return false;
  if (runs_on_draft(request.op)) run_due();
  return true;
}

void KeyScheduler::run_ready() {
  cuts_.resume_applies(execute_);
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
  waits_.refuse_stalled_tries();
}

void KeyScheduler::take_turn(const ScriptTurns::Turn& turn) {
  if (!term_.active) return;
  if (turn.only_wakes) return run_ready();
  if (turn.reads_snapshot) return read_snapshot(turn.key);
  const KeyWaits::Waiter* first = waits_.next_ready(turn.key);
  // Batched writes count no steps.
  if (first != nullptr && is_batched(first->request.op)) term_.work.scripts.spend(ScriptTurns::kStepsAtOnce);
  run_batch(turn.key, true);
  run_ready();
}

void KeyScheduler::expire(Errc code, const char* why, Instant due) {
  waits_.expire(code, why, due);
  cuts_.expire(code, why, due);
  snapshot_reads_.expire(
      code, code == Errc::timeout ? "the request timed out during large reads of its key" : why, due);
}

// -- One batch

// Runs or resumes the key's first request, lets later requests join its batch, and submits their one update.
void KeyScheduler::run_batch(const Key& key, bool has_turn) {
  KeyWaits::Waiter* first = waits_.next_ready(key);
  if (first == nullptr ||
      !(runs_on_draft(first->request.op) || first->removal ||
        (is_guarded(first->request) && waits_.may_join_guarded(*first))) ||
      (runs_script(first->request.op) && !has_turn))
    return waits_.end_turn(key);
  // The batch waits if replicas or a checkpoint must catch up. On a full disk it runs, since it may delete.
  const storage::Store& store = term_.node.store;
  if (!term_.may_enter() || (!store.has_room() && !store.disk_full(storage::Room::plenty)))
    return waits_.pause(key);
  const std::shared_ptr<KeyBatch> paused = first->batch;
  if (paused && has_several_keys(*first) && paused->is_outdated(*first)) return start_again(key, *first);
  if (const Status begun = begin_or_resume(*first); !begun) return fail_first(key, begun.error());
  const std::shared_ptr<KeyBatch> open = first->batch;
  Batch& batch = open->batch;
  // The WATCH tokens are checked when the request starts or restarts, but not when it resumes after a pause.
  if (open != paused && is_transaction(first->request.op) && !watches_hold(term_, first->request)) {
    term_.replies.send(waits_.take_first(key).to, Response{});
    return waits_.end_turn(key);
  }
  if (wait_in_line(key, *open)) return;
  if ((first->removal || !value_or_source(first->request).empty()) && !try_grow(open))
    return pause(key, *first);
  const bool may_leave_queue = snapshot_reads_.takes(first->request);
  uint64_t steps_left = runs_script(first->request.op)
                            ? ScriptTurns::steps_of_turn(term_.node.clears.at_once_max, open != paused)
                            : steps_of_turn(term_.node, may_leave_queue || open == paused);
  auto ran = run_request(*open, *first, steps_left);
  if (!ran) return fail_first(key, ran.error());
  if (ran->progress == Batch::Progress::large) {
    first->removal = std::make_shared<RemovalState>();
    waits_.undo(*first);
    return waits_.pause(key);
  }
  if (ran->progress == Batch::Progress::blocked) return start_again(key, *first);
  if (!term_.work.kept_replies.has_room_for(first->request, batch.reply_bytes()))
    return fail_first(key, {Errc::busy, kNoRoomToKeepReplies});
  if (is_transaction(first->request.op) && !may_leave_queue &&
      (ran->progress == Batch::Progress::paused || stays_open(first->request)) &&
      !canary("drafts_share_no_limit") && !open->try_keep_memory(first->request))
    return give_up_memory(key, *first);
  if (ran->progress == Batch::Progress::paused) {
    if (!waits_.try_pause(*first)) return start_again(key, *first);
    line_up(*open);
    first->is_long_running |= open->place != nullptr || batch.is_long();
    if (!may_leave_queue) return pause(key, *first);
    snapshot_reads_.add(waits_.take_first(key));
    return waits_.end_turn(key);
  }
  if (ran->progress == Batch::Progress::filled) return submit_portions(key, *first);
  open->place.reset();
  if (arg::IsDryRun::of(first->request)) return end_dry_run(key, batch.draft());
  std::vector<Finished> finished;
  finished.push_back(take_finished(key, *open, std::move(*ran)));
  if (is_uncommitted(finished.front().waiter.request)) {
    keep_open(std::move(finished.front()), open);
    return waits_.end_turn(key);
  }
  // No request joins a batch that has paused, because the batch's timestamp is too old for later requests.
  if (!open->has_paused && !arg::HasCommitStep::of(finished.front().waiter.request) &&
      !batch.has_provisional_replies())
    add_followers(key, *open, finished, steps_left);
  submit(key, batch, finished);
}

void KeyScheduler::fail_first(const Key& key, const Error& error) {
  waits_.refuse(waits_.take_first(key), error);
  waits_.end_turn(key);
}

// Undoes a request on several keys that has met a busy key, or whose draft is outdated.
void KeyScheduler::start_again(const Key& key, KeyWaits::Waiter& first) {
  if (has_flag(first.request, TransactionFlag::continues))
    return fail_first(key,
                      {Errc::busy, first.batch->parts > 0 ? kDraftWasLost : why_hold_is_lost(first.request)});
  waits_.undo(first);
  waits_.end_turn(key);
}

// The batch has not paused, so it has no claim, and its keys look free to the waiting requests. A batch mixes
// kinds of requests, and takes those of other keys, if it may use its whole group or commits between sites.
void KeyScheduler::add_followers(const Key& key, KeyBatch& open, std::vector<Finished>& finished,
                                 uint64_t steps_left) {
  const bool is_distant = waits_.locks().is_distant();
  const bool mixes = is_distant || uses_group(finished.front().waiter.request);
  if (is_distant && steps_left > 0) steps_left = KeyBatch::kDistantWidth * steps_of_turn(term_.node, false);
  Neighbours neighbours(waits_);
  for (bool has_joined = true; steps_left > 0 && (has_joined || mixes) && !open.batch.is_full();) {
    const Request& last = finished.back().waiter.request;
    if (has_flag(last, TransactionFlag::goes_on)) return;
    // A later write would get the same dot, so the context would name a value that its client has not seen.
    if (arg::WantsContext::of(last) && !canary("context_names_later_write")) return;
    if (is_guarded(last) && bytes_of_values(finished.back().response) > kSharedReceiptBytesMax) return;
    if (std::exchange(has_joined, false)) {
      if (mixes) neighbours.add_those_of(finished.back().waiter);
      has_joined = open.vain_pops > 0 && finished.back().wrote && retry_vain_pop(open, finished, steps_left);
      if (has_joined) continue;
    }
    const std::optional<Key> other = neighbours.take_oldest();
    if (mixes && !other) return;
    const Key& queue = other ? *other : key;
    KeyWaits::Waiter* next = waits_.next_ready(queue, true);
    if (next == nullptr || next->batch || next->removal || !may_follow(finished, *next, open, mixes))
      continue;
    auto ran = run_follower(open, *next, steps_left);
    has_joined = ran && ran->progress == Batch::Progress::ended;
    if (has_joined)
      finished.push_back(take_finished(queue, open, std::move(*ran)));
    else
      waits_.undo(*next);
    if (other && *other != key) waits_.note_committed(*other);
  }
}

// Takes a request that has ended out of its queue.
KeyScheduler::Finished KeyScheduler::take_finished(const Key& key, KeyBatch& open, Batch::Ran&& ran) {
  AwaitedKeys& awaited = term_.work.awaited;
  const bool is_woken = waits_.begins_with_woken_pop(key);
  const bool is_vain = is_woken && !ran.wrote && open.batch.draft().peek_type(key) == crdt::Type::none;
  if (is_vain && !canary("vain_pop_ends_reservation"))
    awaited.expect_return(key, term_.now(), waits_.locks().travel_of_woken());
  open.vain_pops += is_vain ? 1 : 0;
  Finished one{waits_.take_first(key), std::move(ran.response), ran.wrote, is_vain};
  if (arg::IsWoken::of(one.waiter.request))
    for (const DeclaredKey& declared : declared_keys_of(one.waiter.request))
      awaited.end_move(key, declared.key, term_.now());
  return one;
}

// A single request gets no more steps than a turn has, however many the batch has left.
Result<Batch::Ran> KeyScheduler::run_follower(KeyBatch& open, KeyWaits::Waiter& waiter,
                                              uint64_t& steps_left) {
  uint64_t steps = std::min(steps_left, steps_of_turn(term_.node, false));
  steps_left -= steps;
  Result<Batch::Ran> ran = run_request(open, waiter, steps);
  steps_left += steps;
  return ran;
}

// Repeats the oldest vain pop whose key has got items since. Its first run has had no effect, and nobody has
// seen its reply, so the pop can move to the end of the batch. Returns false if no pop has got an item.
bool KeyScheduler::retry_vain_pop(KeyBatch& open, std::vector<Finished>& finished, uint64_t& steps_left) {
  const Key* empty = nullptr;
  for (auto pop = finished.begin(); pop != finished.end(); ++pop) {
    const Key& key = pop->waiter.request.key;
    if (!pop->is_vain_pop || (empty != nullptr && *empty == key)) continue;
    if (open.batch.draft().peek_type(key) == crdt::Type::none) {
      empty = &key;
      continue;
    }
    pop->is_vain_pop = false;
    --open.vain_pops;
    auto ran = run_follower(open, pop->waiter, steps_left);
    if (!ran || ran->progress != Batch::Progress::ended || !ran->wrote) continue;
    term_.work.awaited.end_return(key);
    pop->response = std::move(ran->response);
    pop->wrote = true;
    std::rotate(pop, std::next(pop), finished.end());
    return true;
  }
  return false;
}

// Makes the batch's update. Each guarded request's key gets a section, because inquiries wait for that key.
void KeyScheduler::submit(const Key& key, Batch& batch, std::span<Finished> finished) {
  KeyWaits::Waiter &first = finished.front().waiter, &last = finished.back().waiter;
  if (has_flag(last.request, TransactionFlag::goes_on)) {
    waits_.claim_of(last).drafted_ms = batch.draft().first_time_ms();
    waits_.begin_hold(last, nullptr);
  }
  std::vector<KeyView> guarded;
  for (const Finished& one : finished)
    if (const Request& request = one.waiter.request; (is_guarded(request) || arg::HasChecks::of(request)) &&
                                                     (batch.draft().further_keys() > 0 || request.key != key))
      guarded.emplace_back(request.key);
  // An election has to recognize a wide update, even if the update has only read the other groups (rule 47).
  CommitStep step = commit_step_of(first.request);
  if (first.claim && first.claim->outsider() && step.role != CommitRole::prepare &&
      !canary("read_group_has_no_section"))
    guarded.insert(guarded.end(), {key, *first.claim->outsider()});
  finished.front().carried = take_carried(step);
  if (!step.receipts.empty() && (batch.draft().further_keys() > 0 || step.busy_key != key))
    guarded.emplace_back(step.busy_key);
  const uint64_t passed = batch.draft().passed();
  std::optional<crdt::Delta> update = batch.draft().take_update(term_.next_dot(), std::move(guarded));
  term_.partition.data().note_passed(passed);
  if (update && first.removal) follow_portions(first, *update);
  for (Finished& one : finished)
    if (update && arg::WantsContext::of(one.waiter.request))
      add_written_context(one.waiter.request, update->dot(), one.response);
  if (update && has_flag(first.request, TransactionFlag::continues)) {
    forget_committed_parts();
    for (const auto& [written, parts] : update->sections()) later_parts_[written] = update->dot();
  }
  if (update && waits_.locks().is_distant() && !batch.is_full() && !batch.is_long() &&
      batch.draft().further_keys() < KeyClaim::kKeysMax)
    for (const auto& [written, parts] : update->sections())
      waits_.locks().gatherings.note_submitted(written, finished.size() > 1, term_.now());
  // With no commit to wait for, the next batch would run at once, so a full batch yields the event loop.
  const bool yields = !update && batch.is_full() && is_batched(last.request.op);
  Status is_ready = update ? check_cache_room(term_, *update) : ok();
  if (batch.has_provisional_replies() && is_ready)
    is_ready = batch.finish_replies(update ? &*update : nullptr, finished.front().response);
  if (!is_ready)
    for (const Finished& one : finished) waits_.refuse(one.waiter, is_ready.error());
  else if (step.role != CommitRole::alone)
    submit_with_record(finished.front(), std::move(step), std::move(update), batch.draft().grants());
  else
    finish(finished, std::move(update), &batch.draft().grants());
  yields ? waits_.pause(key) : waits_.end_turn(key);
}

// Begins or resumes the request's batch, and sets the replica's time for expiry checks to the batch's time.
Status KeyScheduler::begin_or_resume(KeyWaits::Waiter& first) {
  const Request& request = first.request;
  if (first.batch == nullptr) {
    if (term_.work.out.refused_forwards().overtakes_after_wait(first.to))
      return {Errc::unavailable, kWouldOvertake};
    if (uses_group(request) && bytes_of(request) > kDraftKeysMax &&
        declared_keys_of(request).size() > kDraftKeysMax)
      return too_many_keys(request.key);
    if (Status may_begin = check_holds(first); !may_begin) return may_begin;
  }
  term_.raise_to_seen(request);
  KeyDraft::Setting setting{term_.next_dot(), term_.next_stamp(), term_.node.compatibility.dot_sharing()};
  setting.origin = origin_of(term_.node);
  if (!is_batched(request.op) || first.removal || waits_.locks().is_distant())
    setting.first_dot.counter += kProvisionalAhead;
  if (has_trait(request.op, op_table::kBatched | op_table::kSetsItems) && !first.removal)
    setting.direct = &term_.partition.data();
  const bool is_current = first.batch && !first.batch->is_outdated(first);
  if (KeyBatch* open = first.batch.get()) {
    if (is_current && !(first.removal && first.removal->is_between_updates)) {
      // Nothing is written while a draft has its whole group, so the draft's time can stand still.
      if (uses_group(request) && !has_whole_group(first)) open->batch.draft().advance(setting);
      term_.partition.data().set_time(open->batch.draft().stamp().wall_ms());
      return ok();
    }
    if (open->parts > 0) return {Errc::busy, kDraftWasLost};
  }
  term_.partition.data().set_time(setting.stamp.wall_ms());
  first.batch = std::make_shared<KeyBatch>(term_, waits_, request, setting);
  first.batch->memory = std::move(first.awaited_memory);
  if (first.removal) resume_removal(first, is_current);
  return ok();
}

// Returns false if the batch is large and has to wait until another transaction's large batch has ended.
bool KeyScheduler::try_grow(const std::shared_ptr<KeyBatch>& open) {
  const size_t rows_max = kRowsOfLargeDraftByRow * std::max<size_t>(1, term_.node.clears.at_once_max);
  const GroupDraft& draft = open->batch.draft();
  if (draft.rows_changed() + kRowsOfFurtherKey * draft.further_keys() <= rows_max &&
      open->batch.reply_bytes() <= kReplyBytesOfLargeDraft)
    return true;
  if (term_.work.large_draft.expired()) term_.work.large_draft = open;
  return open->is_growing();
}

// The claim keeps the request's place at its keys, and lets the holders of locks pass.
void KeyScheduler::give_up_memory(const Key& key, KeyWaits::Waiter& first) {
  if (runs_under_locks(first.request)) return fail_first(key, {Errc::busy, kOpenDraftsTooLarge});
  first.has_lacked_memory = true;
  first.awaited_memory = std::move(first.batch->memory);
  waits_.claim_of(first);
  waits_.undo(first);
  waits_.end_turn(key);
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
  if (!open.place || open.place->may_run(script != nullptr ? script->memory_bytes() : 0) || open.is_growing())
    return false;
  open.place->wait({term_.partition.id, key});
  return true;
}

// Runs one request in the batch, and reports its work to ScriptTurns.
Result<Batch::Ran> KeyScheduler::run_request(KeyBatch& open, KeyWaits::Waiter& waiter, uint64_t& steps_left) {
  const Request& request = waiter.request;
  Work& work = term_.work;
  const uint64_t steps = steps_left;
  auto ran = open.run(waiter, seed_of(request, work.prng), steps_left);
  work.scripts.spend(steps - steps_left);
  // The write of an SMOVE has held its member until now, and ends that hold.
  if (ran && ran->progress == Batch::Progress::ended && step_of(request) == MoveStep::finish) {
    ran->response.number = 1;
    waits_.release_member(request);
  }
  if (!ran || ran->progress != Batch::Progress::ended || is_uncommitted(request)) return ran;
  open.batch.draft().take_changed([&](KeyView key) {
    // A later transaction that watches the key must fail, although this write is not committed yet.
    work.watches.note_change(key, term_.now());
    open.note_change(key);
  });
  return ran;
}

// Returns whether `next` may share the update of `earlier`. On a full disk, each request runs alone, because
// only deletes are accepted. A request also runs alone if its session has seen a later time than the batch's.
bool KeyScheduler::may_follow(std::span<const Finished> earlier, const KeyWaits::Waiter& next, KeyBatch& open,
                              bool mixes) const {
  const Request &request = next.request, &last = earlier.back().waiter.request;
  Batch& batch = open.batch;
  const auto is_later = [&](const SeenIn& seen) {
    return crdt::Hlc{seen.stamp}.wall_ms() > batch.draft().stamp().wall_ms();
  };
  if (takes_only_removals() || std::ranges::any_of(request.seen, is_later) ||
      term_.work.out.refused_forwards().overtakes_after_wait(next.to))
    return false;
  if (!term_.node.topology.databases.empty() &&
      (may_lack_cache_room(term_, request.key, request.value.size()) ||
       may_lack_cache_room(term_, last.key, last.value.size())))
    return false;
  // finish() refuses the whole batch of a cancelled write, so such a write runs alone.
  if (may_be_cancelled(term_, last) || may_be_cancelled(term_, request)) return false;
  if (wants_further_copies(term_, last) || wants_further_copies(term_, request)) return false;
  // Each update of a bitmap writes the whole value, so reads of bits and renewals of the TTL do not end a
  // batch.
  if (!mixes && has_trait(earlier.front().waiter.request.op, op_table::kOnStringBytes))
    return (request.op == Op::expire || has_trait(request.op, op_table::kOnStringBytes)) &&
           (is_batched(request.op) || waits_.may_join_guarded(next));
  const Op kind = mixes ? request.op : last.op;
  if (is_batched(kind)) return is_batched(request.op);
  if (!runs_on_draft(kind)) return waits_.may_join_guarded(next);
  if (term_.node.compatibility.dot_sharing() != crdt::DotSharing::within_rows) return false;
  if (runs_script(kind)) return runs_script(request.op);
  return is_transaction(request.op) && !request.passes_holds && !is_uncommitted(request) &&
         !arg::HasCommitStep::of(request) && !term_.work.kept_replies.is_full() &&
         watches_hold(term_, request);
}

void KeyScheduler::pause(const Key& key, KeyWaits::Waiter& first) {
  KeyBatch& open = *first.batch;
  open.delay_expiry(first);
  waits_.claim_of(first).set_state(KeyClaim::State::running);
  term_.work.large_updates.note(term_.now(), open.batch.draft().rows_changed());
  waits_.pause(key);
}

// Hands a batch's update to the Committer, and answers its requests. A request that has only read waits for
// the update, too, because it may have seen the writes of the other requests.
void KeyScheduler::finish(std::span<Finished> all, std::optional<crdt::Delta>&& update, GrantList* grants,
                          const crdt::Prerequisites& prerequisites) {
  const auto refuse_all = [&](const Error& error) {
    for (const Finished& one : all) waits_.refuse(one.waiter, error);
  };
  if (term_.is_damaged()) return refuse_all({Errc::unavailable, kBeingRepaired});
  // Writes that cancel each other out still need a commit, because the later requests have seen them. That
  // includes unguarded writes which have joined a guarded write without effect.
  const auto needs_receipt = [](const Finished& one) { return is_guarded(one.waiter.request); };
  if (!update && all.size() > 1 && std::ranges::any_of(all, &Finished::wrote) &&
      std::ranges::any_of(all, needs_receipt)) {
    std::vector<KeyView> keys;
    for (const Finished& one : all) keys.emplace_back(one.waiter.request.key);
    update = join_with_empty_sections({}, std::move(keys), term_.next_dot());
    update->contexts = {term_.partition.data().clock()};
  }
  if (update && std::ranges::any_of(all, [this](const Finished& one) { return is_late(one); }))
    return refuse_all({Errc::busy, kIdMayBeCancelled});
  Result<Bytes> encoded = update ? writes_.encode(*update) : Result<Bytes>(Bytes());
  if (!encoded) return refuse_all(encoded.error());
  if (!prerequisites.empty() && !crdt::add_prerequisites(prerequisites, *encoded))
    return refuse_all({Errc::too_large, "the transaction's update is too large: send it in smaller parts"});
  if (encoded->size() >= kSlowCommitBytesMin) {
    term_.work.large_updates.note(term_.now(), encoded->size() / LargeUpdates::kBytesLikeRow);
    for (Finished& one : all) extend_deadline(term_.node, term_.work, one.waiter);
  }
  std::vector<const Request*> writes;
  if (term_.node.host.on_batch || term_.work.key_observer != nullptr)
    for (const Finished& one : all)
      if (one.wrote) writes.push_back(&one.waiter.request);
  if (update && term_.node.host.on_batch) term_.node.host.on_batch(*encoded, writes);
  const bool has_several = std::ranges::any_of(all, [&](const Finished& one) {
    return has_several_keys(one.waiter) || one.waiter.request.key != all.front().waiter.request.key;
  });
  const bool awaits_all =
      has_several && !canary("answer_awaits_one_key") &&
      std::ranges::any_of(all, [this](const Finished& one) { return has_read_uncommitted(one.waiter); });
  std::vector<PendingAnswer> answers;
  Bytes receipts;
  answers.reserve(update ? all.size() : 0);
  for (auto& [waiter, response, wrote, is_vain_pop, carried] : all) {
    const Request& request = waiter.request;
    if (!wrote) reads_.mark_if_behind(request, response);
    if (update && is_guarded(request)) Receipts::append(receipts, request, response, encoded->size());
    for (const Request& forwarded : carried)
      if (const auto reply = decode_responses(forwarded.value);
          reply && reply->size() == 1 && !canary("forward_has_no_receipt"))
        Receipts::append(receipts, forwarded, reply->front(), encoded->size());
    if (is_transaction(request.op) && !arg::HasChecks::of(request))
      term_.work.kept_replies.keep_rest(request, response, term_.work.prng, term_.now());
    if (const auto original =
            wants_further_copies(term_, request) ? replayed_update(request, response) : std::nullopt) {
      writes_.answer_after(*original,
                           writes_.answer_to(request, waiter.to, waiter.deadline, std::move(response)));
      continue;
    }
    if (!update) {
      reads_.answer(request, waiter.to, waiter.deadline, std::move(response), awaits_all,
                    last_change_seen_by(waiter));
      continue;
    }
    PendingAnswer& answer =
        answers.emplace_back(writes_.answer_to(request, waiter.to, waiter.deadline, std::move(response)));
    // A request that has a receipt must not be rejected, or a node might send it again under the same id.
    if (answer.write = wrote || is_guarded(request); !wrote) answer.copies = 0;
    answer.of_all_keys = awaits_all;
  }
  if (!update) return;
  if (const Status committed = writes_.commit_draft(*update, *encoded, receipts, writes, answers); !committed)
    return refuse_all(committed.error());
  if (grants != nullptr) writes_.report_grants(update->dot(), *grants);
  if (has_several) keep_read_keys(all, update->dot());
  if (const auto& claim = all.front().waiter.claim)
    waits_.locks().delay_expiry_until_applied(*claim, update->dot());
}

bool KeyScheduler::has_read_uncommitted(const KeyWaits::Waiter& waiter) const {
  const auto has_any = [this](const Key& key) {
    return term_.partition.commits.uncommitted_of(key) != nullptr;
  };
  if (!waiter.claim) return has_any(waiter.request.key);
  return waiter.claim->is_whole() || std::ranges::any_of(waiter.claim->keys(), has_any);
}

// A transaction of several requests, and the check of an earlier write, can reveal keys that the claim does
// not name.
crdt::Hlc KeyScheduler::last_change_seen_by(const KeyWaits::Waiter& waiter) const {
  const Request& request = waiter.request;
  if (!request.session || has_whole_group(waiter) || request.passes_holds || is_uncommitted(request) ||
      has_flag(request, TransactionFlag::continues) || arg::HasCommitStep::of(request) ||
      arg::HasChecks::of(request) || info_of(request.op).site == OpSite::partition)
    return LastChanges::kUnknown;
  const LastChanges& changes = term_.partition.last_changes;
  crdt::Hlc latest = changes.of(request.key);
  if (waiter.claim)
    for (const Key& key : waiter.claim->keys()) latest = std::max(latest, changes.of(key));
  return latest;
}

// The keys with a section need no claim, because all their requests wait for the pending update anyway.
void KeyScheduler::keep_read_keys(std::span<const Finished> all, const Dot& update) {
  std::unique_ptr<KeyClaim> read;
  const auto add = [&](const Key& key) {
    if (!read)
      read = std::make_unique<KeyClaim>(waits_.locks().claims, key, is_wide(all.front().waiter.request));
    read->add(key);
  };
  const auto add_if_unwritten = [&](const Key& key) {
    if (!term_.partition.conditional.waits_for(key)) add(key);
  };
  for (const Finished& one : all) {
    if (has_whole_group(one.waiter)) {
      add(one.waiter.request.key);
      read->add_whole_group();
    } else if (one.waiter.claim) {
      std::ranges::for_each(one.waiter.claim->keys(), add_if_unwritten);
    } else {
      add_if_unwritten(one.waiter.request.key);
    }
  }
  if (read) waits_.locks().keep_until_applied(std::move(read), update);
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
