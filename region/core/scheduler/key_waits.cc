#include "region/core/scheduler/key_waits.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/member_versions.h"
#include "region/core/operations/reply_sizes.h"
#include "region/core/scheduler/key_batch.h"
#include "region/core/state/patience.h"
#include "region/services/feed/changes.h"

namespace atolldb::region {

namespace {
constexpr size_t kWaitingBytesMax = 64u << 20;  // for the whole node
// Commands that run as their own transaction may be large, so a lower limit leaves room for other requests.
constexpr size_t kYieldingBytesMax = 48u << 20;
// This limits a partition's pending conditional writes, because one Promise or Chunk has to list them all.
constexpr size_t kPendingBytesMax = 2u << 20;
// A busy node can need minutes for a million items. The limits of a transaction bound that work.
constexpr uint32_t kLargeDraftPatienceMs = 300'000;

// A forwarded transaction runs at once, unless transactions keep the event loop busy (rule 77).
bool waits_for_loop(const Work& work, const Request& request) {
  return request.forwarded && is_transaction(request.op) && work.scripts.is_busy() &&
         may_be_deferred(request);
}

// Moves the selected requests ahead of the others, whose tickets they take.
void move_ahead(std::deque<KeyWaits::Waiter>& queue, const auto& is_selected) {
  std::stable_partition(queue.begin(), queue.end(), is_selected);
  for (size_t i = queue.size(); i > 1; --i)
    queue[i - 2].ticket = std::min(queue[i - 2].ticket, queue[i - 1].ticket);
}

// See routed_inquiry_about(). The waiting requests of the key may wait for the inquirer's transaction.
bool is_urgent_inquiry(const Request& request) { return request.passes_holds && is_inquiry(request); }
}  // namespace

// The request needs a full default timeout after its wait, plus the time in which replicas may be merging. A
// node that has forwarded the request is notified, so that it can still tell a lost reply from a late one.
void extend_deadline(const NodeState& node, Work& work, KeyWaits::Waiter& waiter) {
  const Instant now = node.now.monotonic;
  const Instant wanted = now + Duration::millis(kDeadlineDefaultMs) + work.large_updates.pause(now);
  // A large removal goes on even if its client has stopped waiting, or no attempt of that client might
  // succeed.
  const bool is_removing = waiter.removal && waiter.batch;
  if (is_removing) waiter.request.deadline_ms = 0;
  if ((!is_patient(waiter.request) && !is_removing) || wanted <= waiter.deadline) return;
  const KeyBatch* open = waiter.batch.get();
  const bool is_large = waiter.has_lacked_memory ||
                        (open != nullptr && (open->memory || open->is_growing() || open->batch.is_long()));
  const int64_t patience_ms = is_large ? kLargeDraftPatienceMs : kPatienceMaxMs;
  const int64_t added_ms = std::min((wanted - waiter.deadline).as_millis() + kPatienceStepMs,
                                    patience_ms - int64_t{waiter.request.deadline_ms});
  if (added_ms <= 0) return;
  waiter.deadline = waiter.deadline + Duration::millis(added_ms);
  waiter.request.deadline_ms += static_cast<uint32_t>(added_ms);
  if (waiter.to.token != 0) work.out.send(waiter.to.via, ForwardReply{waiter.to.token, {}});
}

// Returns whether the step of an SMOVE is an ordinary addition or removal. The hold keeps the other requests
// of a batch away from the member, so the stored version is also the draft's.
bool KeyWaits::is_plain_move(const Request& step) const {
  if (step_of(step) != MoveStep::finish || !locks_.members.is_holder(step)) return false;
  return step.op == Op::sadd ||
         has_no_new_addition(version_of_member(partition_.data(), step), version_seen_by(step));
}

bool KeyWaits::may_join_guarded(const Waiter& waiter) const {
  using namespace op_table;
  constexpr size_t kJoiningBytesMax = 32U << 10;
  const Request& request = waiter.request;
  // A draft has to copy the value that APPEND extends, which is cheaper only than a round trip between sites.
  const uint32_t costly = locks_.is_distant() ? 0U : kNeedsUnchanged;
  if (info_of(request.op).site != OpSite::value || request.op == Op::set_context ||
      has_trait(request.op, kBatched | costly | kShowsSiblings | kRemovesIfEmpty) ||
      (step_of(request) != MoveStep::none && !is_plain_move(request)) || request.passes_holds ||
      waiter.to.weak || bytes_of(request) > kJoiningBytesMax)
    return false;
  return reads_key(request.op) ? request.r == 0 : is_guarded(request) || !request.id;
}

bool KeyWaits::goes_first(const Waiter& waiter) const {
  return waiter.batch || waiter.is_partly_done() || locks_.passes_hold(waiter.request) ||
         locks_.members.is_holder(waiter.request) || is_urgent_inquiry(waiter.request);
}

bool KeyWaits::stays_ahead_of_woken(const Waiter& waiter) const {
  return goes_first(waiter) || is_woken_pop(waiter.request);
}

size_t KeyWaits::count_behind_woken(const Key& key) const {
  size_t count = 0;
  bool has_stopped = false;
  const auto add = [&](const Key& home) {
    const auto at = waiting_.find(home);
    if (at == waiting_.end()) return;
    const Queue& queue = at->second;
    const auto first =
        std::ranges::find_if(queue, [](const Waiter& one) { return !is_woken_pop(one.request); });
    has_stopped |= first != queue.end() && first->reserved_key == key;
    count += static_cast<size_t>(queue.end() - first);
  };
  add(key);
  locks_.claims.any_on(key, [&](const KeyClaim& claim) {
    if (claim.state() == KeyClaim::State::waiting && claim.home() != key) add(claim.home());
    return false;
  });
  return has_stopped ? count : 0;
}

void KeyWaits::begin_gathering(KeyView key) {
  if (partition_.conditional.waits_for(key)) return;
  const bool is_awaited = waiting_.contains(Key(key)) || locks_.claims.has(key, KeyClaim::State::waiting);
  const std::optional<Instant> until = locks_.gatherings.begin(key, is_awaited, node_.now.monotonic);
  if (until && std::exchange(gathers_until_, *until) != *until)
    work_.scripts.add_timed(*until, {.partition = partition_.id, .key = {}, .only_wakes = true});
}

void KeyWaits::block_writes_until(Instant until) {
  if (std::exchange(writes_blocked_until_, until) != until)
    work_.scripts.add_timed(until, {.partition = partition_.id, .key = {}, .only_wakes = true});
}

bool KeyWaits::try_open() {
  if (verdicts_.all_were_held()) return true;
  if (!verdicts_.all_held()) return false;
  verdicts_.note_all_held();
  for (const auto& [key, queue] : waiting_) released_.push_back(key);
  return true;
}

bool KeyWaits::hold(const Request& request, const ReplyTo& to, Instant deadline, bool stale) {
  if (canary("transaction_overtaken") && !runs_on_draft(request.op) && has_begun(request.key)) return false;
  const bool behind = partition_.conditional.waits_for(request.key) && !canary("verdict_overtaken") &&
                      !(canary("inquiry_passes_pending") && is_inquiry(request));
  const bool queued = !waiting_.empty() && is_behind_others(request, stale);
  const uint64_t ticket = resumed_ticket_ != 0 ? resumed_ticket_ : ++last_ticket_;
  // The transactions that have locks may be waiting for the end of the barrier.
  const bool is_locked =
      locks_.blocks({request, ticket}) && (!is_of_barrier(request) || canary("barrier_awaits_locks"));
  const bool held_back = is_locked || is_held_back(request) || lacks_room(request, ticket);
  const bool free = !behind && !queued && !held_back && try_open();
  const bool paused = free && waits_for_replies(request, to);
  if (free && !paused && !runs_on_draft(request.op)) {
    if (arg::IsWoken::of(request)) work_.awaited.end_reservation(request.key);
    return false;
  }
  if (!admit(request, to)) return true;
  if (arg::TriesLock::of(request) && !canary("tried_lock_waits")) tried_.insert(request.key);
  Queue& queue = waiting_[request.key];
  const auto place =
      locks_.passes_hold(request) || locks_.members.is_holder(request) || is_urgent_inquiry(request)
          ? std::ranges::find_if_not(queue, std::bind_front(&KeyWaits::goes_first, this))
      : is_woken_pop(request)
          ? std::ranges::find_if_not(queue, std::bind_front(&KeyWaits::stays_ahead_of_woken, this))
          : queue.end();
  const bool is_first = place == queue.begin();
  queue.insert(place, {request, to, deadline, place == queue.end() ? ticket : place->ticket});
  // A transaction whose key is free tries to run at once, and needs no places if it succeeds.
  if (is_first && (!free || runs_script(request.op) || waits_for_loop(work_, request)))
    take_places(queue.front());
  if (held_back) held_back_.insert(request.key);
  if (held_back && is_first) line_up_for_room(queue.front());
  if (paused)
    released_.push_back(request.key);
  else if (free)
    ask_for_turn(request);
  return true;
}

void KeyWaits::hold_removal(const Request& write, const ReplyTo& to, Instant deadline) {
  if (!admit(write, to)) return;
  Waiter waiter{write, to, deadline, resumed_ticket_ != 0 ? resumed_ticket_ : ++last_ticket_};
  waiter.removal = std::make_shared<RemovalState>();
  if (resumed_ticket_ != 0) {
    resumed_removal_ = std::make_unique<Waiter>(std::move(waiter));
    return;
  }
  waiter.ticket = first_ticket(write.key).value_or(waiter.ticket);
  waiting_[write.key].push_front(std::move(waiter));
  if (in_turn_.insert(write.key).second) pause(write.key);
}

bool KeyWaits::admit_shared_read(const Request& read) {
  return !locks_.blocks_key({read, last_ticket_ + 1}, read.key) && !waiting_.contains(read.key) &&
         !is_held_back(read) && try_open();
}

// Accounts for a request that is about to wait. Returns false if the request was refused.
bool KeyWaits::admit(const Request& request, const ReplyTo& to) {
  if (!has_room_for(request)) {
    replies_.reject(
        to, Errc::busy,
        runs_script(request.op)
            ? kTooManyScripts
            : "too many requests wait for replicas to acknowledge earlier writes; try again soon");
    return false;
  }
  work_.load.blocked_bytes += bytes_of(request);
  ++work_.load.waiting;
  if (runs_script(request.op)) work_.scripts.note_waiting(request);
  return true;
}

// Returns whether the key has a conditional write, transaction, merge or barrier, which no write may pass.
bool KeyWaits::is_key_busy(const Request& request) const {
  return partition_.conditional.waits_for(request.key) || locks_.blocks_weak_write(request.key) ||
         partition_.awaits_merge(request) || blocks_writes();
}

bool KeyWaits::lets_weak_pass(const Request& request) const {
  const auto at = waiting_.find(request.key);
  const auto is_weak = [](const Waiter& waiter) { return waiter.to.weak; };
  return !is_key_busy(request) && (at == waiting_.end() || std::ranges::none_of(at->second, is_weak));
}

void KeyWaits::hold_until_quorum(const Request& request, const ReplyTo& to, Instant deadline) {
  if (!admit(request, to)) return;
  waiting_[request.key].push_back({request, to, deadline, ++last_ticket_});
  held_back_.insert(request.key);
}

std::vector<KeyWaits::Waiter> KeyWaits::take_weak(const std::function<bool(const Request&)>& lacks_quorum) {
  std::vector<Waiter> out;
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    Queue& queue = at->second;
    const auto stays = [&](const Waiter& waiter) {
      return !waiter.to.weak || waiter.is_partly_done() || !lacks_quorum(waiter.request);
    };
    const auto first = std::ranges::find_if_not(queue, stays);
    if (first == queue.end() || is_key_busy(first->request)) {
      ++at;
      continue;
    }
    const auto taken = std::stable_partition(first, queue.end(), stays);
    for (auto one = taken; one != queue.end(); ++one) {
      forget(*one);
      out.push_back(std::move(*one));
    }
    queue.erase(taken, queue.end());
    if (queue.empty())
      held_back_.erase(at->first);
    else
      released_.push_back(at->first);
    at = queue.empty() ? waiting_.erase(at) : std::next(at);
  }
  return out;
}

bool KeyWaits::is_behind_others(const Request& request, bool stale) const {
  if (stale && step_of(request) == MoveStep::none) return has_begun(request.key);
  const auto at = waiting_.find(request.key);
  if (at == waiting_.end()) return false;
  if (is_woken_pop(request)) return stays_ahead_of_woken(at->second.front());
  // A transaction's writes stay buffered until it ends, so a read can be ordered before the transaction.
  const bool only_reads = reads_key(request.op) && !asks_for_member(request);
  const auto lets_pass = [&](const Waiter& waiter) {
    return asks_for_member(waiter.request) || (only_reads && is_yielding(waiter.request));
  };
  if (info_of(request.op).site == OpSite::value && !runs_on_draft(request.op) &&
      std::ranges::all_of(at->second, lets_pass))
    return false;
  return !(locks_.passes_hold(request) || locks_.members.is_holder(request) || is_urgent_inquiry(request)) ||
         goes_first(at->second.front());
}

// Scans wait for an earlier coordinator's pending writes, which may be acknowledged but are in no row yet.
bool KeyWaits::waits_for_inherited(const Request& request) const {
  if (!partition_.conditional.has_inherited()) return false;
  if (has_trait(request.op, op_table::kListsKeys | op_table::kReadsPartition))
    return !canary("scan_misses_inherited");
  return !reads_key(request.op) && node_.topology.placement.by_slots &&
         (is_wide(request) || partition_.conditional.has_inherited(request.key)) &&
         !canary("write_passes_inherited");
}

// -- Requests on several keys

KeyClaim& KeyWaits::claim_of(Waiter& waiter) {
  if (!waiter.claim)
    waiter.claim = std::make_shared<KeyClaim>(locks_.claims, waiter.request.key, is_wide(waiter.request));
  return *waiter.claim;
}

// Scripts declare empty keys that they do not use.
void KeyWaits::claim_declared(Waiter& waiter) {
  const Request& request = waiter.request;
  if (!uses_group(request) || std::exchange(waiter.has_declared, true)) return;
  if (arg::LocksWholeScope::of(request)) return claim_of(waiter).add_whole_group();
  const UpdateScope scope = scope_of(request);
  for (const auto& [key, token] : declared_keys_of(request))
    if (key != request.key && !(key.empty() && runs_script(request.op)) && key.size() <= kKeyBytesMax &&
        node_.topology.placement.contains(scope, key))
      claim_of(waiter).add(key);
}

void KeyWaits::take_places(Waiter& first) {
  claim_declared(first);
  if (!first.claim || first.batch) return;
  first.claim->ticket = first.ticket;
  first.claim->set_state(KeyClaim::State::waiting);
}

void KeyWaits::undo(Waiter& waiter) {
  waiter.batch = nullptr;
  if (waiter.claim) waiter.claim->expires_ms = crdt::kNever;
  take_places(waiter);
  // WakeUps then wakes further clients. One of them may take the item of a client that has waited longer, so
  // a single request does not justify that.
  if (waiter.reserved_key && locks_.is_distant() && count_behind_woken(*waiter.reserved_key) > 1)
    work_.awaited.note_change(*waiter.reserved_key);
}

std::optional<uint64_t> KeyWaits::first_ticket(const Key& key) const {
  const auto at = waiting_.find(key);
  return at == waiting_.end() ? std::nullopt : std::optional(at->second.front().ticket);
}

bool KeyWaits::is_busy(const KeyLocks::Asker& asker, const Key& key) const {
  return key != asker.request.key &&
         (locks_.blocks_key(asker, key) ||
          (first_ticket(key).value_or(UINT64_MAX) < asker.ticket && !locks_.passes_tickets(asker)));
}

bool KeyWaits::is_any_busy(const KeyLocks::Asker& asker, KeyClaim& claim) const {
  if (claim.busy_key && is_busy(asker, *claim.busy_key)) return true;
  const auto busy = std::ranges::find_if(claim.keys(), [&](const Key& key) { return is_busy(asker, key); });
  if (busy != claim.keys().end()) claim.busy_key = *busy;
  if (!claim.is_whole()) return busy != claim.keys().end();
  const auto is_older = [&](const auto& queue) {
    return queue.second.front().ticket < asker.ticket &&
           node_.topology.placement.contains(claim.scope(), queue.first);
  };
  return locks_.blocks_group(asker) ||
         (!locks_.passes_tickets(asker) && std::ranges::any_of(waiting_, is_older));
}

// Returns whether the first request of a queue cannot run. A request that has begun has its keys already.
bool KeyWaits::must_wait(Waiter& first, bool joins) {
  if (is_held_back(first.request)) return true;
  if (first.batch) return false;
  if (first.awaited_memory && !first.awaited_memory->is_first()) return true;
  if (first.removal && locks_.is_unsettled(first.request, first.request.key)) return true;
  if (first.reserved_key && !joins && locks_.waits_for_woken(first.asker(), *first.reserved_key, true))
    return true;
  claim_declared(first);
  KeyClaim* held = locks_.held_by(first.request);
  // The held and the declared keys are checked as one claim, because together they may take the whole group.
  if (held != nullptr && first.claim) first.claim->add_keys_of(*held);
  KeyClaim* all = first.claim ? first.claim.get() : held;
  const KeyLocks::Asker asker = first.asker(joins);
  return locks_.blocks(asker) || (all != nullptr && is_any_busy(asker, *all));
}

bool KeyWaits::take_key(Waiter& running, KeyView key) {
  KeyClaim& claim = claim_of(running);
  if (claim.keys().contains(key)) return true;
  const bool was_whole = claim.is_whole();
  claim.add(key);
  const Key& met = claim.busy_key.emplace(key);
  if (was_whole) return !locks_.is_unsettled(running.request, met);
  const KeyLocks::Asker asker = running.asker(true);
  if (claim.is_whole() ? is_any_busy(asker, claim) : is_busy(asker, met)) return false;
  return is_plain_read(running.request) ||
         !(claim.is_whole() ? locks_.is_any_held(claim) : locks_.is_held(met));
}

bool KeyWaits::take_group(Waiter& running) {
  KeyClaim& claim = claim_of(running);
  if (claim.is_whole() || canary("listing_takes_no_group")) return true;
  claim.add_whole_group();
  return !is_any_busy(running.asker(true), claim) &&
         (is_plain_read(running.request) || !locks_.is_any_held(claim));
}

bool KeyWaits::try_pause(Waiter& running) {
  if (!running.asker().is_short_read()) return true;
  running.pauses = true;
  KeyClaim& claim = claim_of(running);
  return !(locks_.blocks(running.asker()) || is_any_busy(running.asker(), claim));
}

// -- Holds

bool KeyWaits::blocks_reads(const Key& key) const {
  return locks_.blocks_reads(key) ||
         (has_begun(key) && has_flag(waiting_.at(key).front().request, TransactionFlag::continues));
}

void KeyWaits::begin_hold(Waiter& transaction, std::shared_ptr<KeyBatch> open) {
  KeyClaim& claim = claim_of(transaction);
  if (!canary("abandoned_locks_take_turns")) claim.sender = transaction.to.via;
  locks_.begin_hold(transaction.request, transaction.claim, std::move(open));
  for (const Key& key : claim.keys())
    if (const auto at = waiting_.find(key); at != waiting_.end()) {
      move_ahead(at->second, std::bind_front(&KeyWaits::goes_first, this));
      released_.push_back(key);
    }
}

void KeyWaits::end_hold(Waiter& transaction) {
  KeyLocks::Hold hold = locks_.end_hold(transaction.request);
  transaction.batch = std::move(hold.open);
  const std::shared_ptr<KeyClaim> own = std::exchange(transaction.claim, std::move(hold.claim));
  if (own) transaction.claim->add_keys_of(*own);
}

// -- Other reasons to wait

// Large reads pause while many replies are in flight. The router checks this only before a read is queued.
bool KeyWaits::waits_for_replies(const Request& request, const ReplyTo& to) const {
  return work_.answers.are_many(node_.now.monotonic, to.via, work_.out.bytes()) && reads_key(request.op) &&
         !runs_on_draft(request.op) && !has_small_reply(node_, partition_, request);
}

bool KeyWaits::has_room_for(const Request& request) const {
  return work_.load.blocked_bytes + bytes_of(request) <=
             (is_yielding(request) ? kYieldingBytesMax : kWaitingBytesMax) &&
         (!runs_script(request.op) || work_.scripts.has_room_for(request));
}

// A write that began with too few replicas would be answered as unknown, and might take effect much later. A
// conditional write also waits until the updates that it must follow are committed (rule 13). Replicas that
// lack those updates would acknowledge the write, and could not apply it.
bool KeyWaits::lacks_replicas(const Request& request) const {
  if (reads_key(request.op)) return false;
  const bool is_faulty =
      runs_script(request.op) ? canary("script_on_unsettled_rows") : canary("transaction_on_unsettled_rows");
  // With slots, an inherited write that follows a lost update would block its whole group (rule 47).
  const bool follows_commits =
      runs_on_draft(request.op) || is_guarded(request) ||
      (node_.topology.placement.by_slots && is_conditional(request) && verdict_of(request) != Verdict::none);
  if (follows_commits && !is_faulty && locks_.has_own_uncommitted(request.key) &&
      !leaves_commit_to_last(request) && !(continues_commit(request) && canary("decision_on_unsettled_rows")))
    return true;
  if (is_conditional(request) &&
      !partition_.commits.committed().covers(partition_.backlog.journalled_of(request.key)))
    return true;
  return !quorum_.reaches(write_quorum(request)) || (is_pending_full() && is_conditional(request));
}

// -- Room among the pending writes

bool KeyWaits::is_pending_full() const { return partition_.conditional.pending_bytes() >= kPendingBytesMax; }

// The holder of a lock goes first, because its lock would expire in a long line.
uint64_t KeyWaits::rank_for_room(const Request& request, uint64_t ticket) const {
  return locks_.is_holder(request) || locks_.members.is_holder(request) ? 0 : ticket;
}

// Requests that join a running batch do not ask, because they share the room of the batch.
bool KeyWaits::lacks_room(const Request& request, uint64_t ticket) const {
  const bool is_taken = is_pending_full() || room_kept_for_ ||
                        (!room_line_.empty() && room_line_.begin()->first < rank_for_room(request, ticket));
  return is_taken && !reads_key(request.op) && is_conditional(request);
}

void KeyWaits::line_up_for_room(const Waiter& first) {
  if (lacks_room(first.request, first.ticket))
    room_line_.emplace(rank_for_room(first.request, first.ticket), first.request.key);
}

// A request that needs a draft runs only after this call, so later writes must not take its room meanwhile.
// A script may wait for the scripts of all partitions, so its room is kept only after it has lost it once.
void KeyWaits::grant_room(const Execute& execute, size_t& items) {
  while (can_grant_room() && items < kItemsOfTurnMax) {
    Key key = std::move(room_line_.extract(room_line_.begin()).value().second);
    const bool had_turn = in_turn_.contains(key);
    run_queue(key, execute, items);
    if (had_turn || !in_turn_.contains(key)) continue;
    Waiter& first = waiting_.at(key).front();
    if (std::exchange(first.had_room, true) || !runs_script(first.request.op))
      room_kept_for_ = std::move(key);
  }
}

// -- Running the queues

void KeyWaits::ask_for_turn(const Request& first) {
  if (!in_turn_.insert(first.key).second) return;
  if (runs_script(first.op))
    work_.scripts.add_new({partition_.id, first.key});
  else if (waits_for_loop(work_, first))
    work_.scripts.add_transaction({partition_.id, first.key});
  else
    due_.push_back(first.key);
}

// Returns whether the queue of this request waits only because the node or the key is busy (rule 77).
bool KeyWaits::is_moving(const Waiter& first) const {
  return in_turn_.contains(first.request.key) ||
         node_.now.monotonic - first.moved_up < OverloadWatch::kLongWait + node_.peers.distance() * 3;
}

// Extends the timeout of a patient request, and returns the time at which the request has to give up.
Instant KeyWaits::renew_in_moving_queue(Waiter& waiter) {
  const Duration waited = node_.now.monotonic - waiter.to.trace.arrived;
  if (waited >= OverloadWatch::kLongWait && !canary("queued_script_times_out"))
    extend_deadline(node_, work_, waiter);
  if (waited >= longest_wait(kDeadlineDefaultMs) && work_.load.waiting >= OverloadWatch::kClientsMin)
    work_.counted.last_overload = node_.now.monotonic;
  if (waiter.is_partly_done() || canary("write_begins_too_late")) return waiter.deadline;
  return latest_start(waiter.request, waiter.to, waiter.deadline, node_.peers.distance());
}

std::optional<Key> KeyWaits::take_due() {
  if (due_.empty()) return std::nullopt;
  Key key = std::move(due_.back());
  due_.pop_back();
  return key;
}

void KeyWaits::pause(const Key& key) { work_.scripts.add_paused({partition_.id, key}); }

bool KeyWaits::has_begun(const Key& key) const {
  const auto at = waiting_.find(key);
  return at != waiting_.end() && at->second.front().batch != nullptr;
}

void KeyWaits::refuse(const Waiter& waiter, const Error& why) const {
  replies_.send(waiter.to, waiter.is_partly_done() ? partly_removed(why) : rejected(why));
}

KeyWaits::Waiter* KeyWaits::next_ready(const Key& key, bool joins) {
  if (room_kept_for_ && *room_kept_for_ == key) room_kept_for_.reset();
  const auto at = waiting_.find(key);
  if (at == waiting_.end() || !try_open() || partition_.staging.is_merging() ||
      partition_.conditional.waits_for(key))
    return nullptr;
  Waiter& first = at->second.front();
  return must_wait(first, joins) ? nullptr : &first;
}

KeyWaits::Waiter KeyWaits::take_first(const Key& key) {
  const auto at = waiting_.find(key);
  Waiter first = std::move(at->second.front());
  at->second.pop_front();
  if (is_woken_pop(first.request)) work_.awaited.end_reservation(key);
  if (is_yielding(first.request))
    move_ahead(at->second, [this](const Waiter& waiter) {
      return !is_yielding(waiter.request) || locks_.passes_hold(waiter.request);
    });
  if (!at->second.empty()) at->second.front().moved_up = node_.now.monotonic;
  if (at->second.empty()) waiting_.erase(at);
  forget(first);
  return first;
}

void KeyWaits::end_turn(const Key& key) {
  in_turn_.erase(key);
  if (waiting_.contains(key)) released_.push_back(key);
}

void KeyWaits::forget(const Waiter& waiter) {
  locks_.claims.has_freed |= !locks_.claims.empty();
  if (waiter.claim) waiter.claim->set_state(KeyClaim::State::unlisted);
  if (runs_script(waiter.request.op)) work_.scripts.note_gone(waiter.request);
  work_.load.blocked_bytes -= bytes_of(waiter.request);
  --work_.load.waiting;
}

void KeyWaits::return_to_router(Waiter& waiter) const {
  if (waiter.is_partly_done()) return refuse(waiter, {Errc::unavailable, {}});
  work_.effects.give_back(std::move(waiter.to), std::move(waiter.request), waiter.deadline);
}

void KeyWaits::run(const Execute& execute) {
  if (!try_open() || partition_.staging.is_merging())
    return;  // While a sync is being merged, the rows are ahead of the version vector.
  size_t items = 0;
  do {
    locks_.claims.has_freed = false;
    std::vector<Key> keys = std::exchange(released_, {});
    if (!is_pending_full() && quorum_.reaches())
      for (const Key& key : std::exchange(held_back_, {})) keys.push_back(key);
    for (const Key& key : keys) run_queue(key, execute, items);
    grant_room(execute, items);
  } while (locks_.claims.has_freed && !held_back_.empty());
}

// Returns whether the first request is a guarded write that should begin a batch, because others can join it.
bool KeyWaits::shares_update(const Key& key, const Queue& queue) const {
  if (!is_guarded(queue[0].request)) return false;
  const bool has_follower = locks_.is_distant()
                                ? queue.size() > 1 || locks_.claims.has(key, KeyClaim::State::waiting)
                                : queue.size() > 1 && may_join_guarded(queue[1]);
  return has_follower && may_join_guarded(queue[0]) && node_.host.interpreter != nullptr;
}

// `items` counts the arguments of the requests that this event has executed.
void KeyWaits::run_queue(const Key& key, const Execute& execute, size_t& items) {
  // The queue is taken out of the map, because execute() may queue other requests of the key.
  auto node = waiting_.extract(key);
  if (node.empty()) return;
  Queue& queue = node.mapped();
  while (!queue.empty() && !partition_.conditional.waits_for(key) && !must_wait(queue.front()) &&
         !lacks_room(queue.front().request, queue.front().ticket)) {
    if (shares_update(key, queue) || queue.front().removal || runs_on_draft(queue.front().request.op)) {
      ask_for_turn(queue.front().request);
      break;
    }
    if (items >= kItemsOfTurnMax || waits_for_replies(queue.front().request, queue.front().to)) {
      released_.push_back(key);
      break;
    }
    const Waiter next = std::move(queue.front());
    queue.pop_front();
    forget(next);
    items += next.request.args.size();
    const size_t returned = work_.effects.given_back();
    resumed_ticket_ = next.ticket;
    execute(next.request, next.to, next.deadline);
    resumed_ticket_ = 0;
    if (resumed_removal_) queue.push_front(std::move(*std::exchange(resumed_removal_, nullptr)));
    if (work_.effects.given_back() == returned) continue;
    // The request found no room and went back to the router, so the later requests follow it to keep order.
    for (Waiter& waiter : queue) {
      forget(waiter);
      return_to_router(waiter);
    }
    queue.clear();
  }
  if (queue.empty()) return;
  take_places(queue.front());
  if (must_wait(queue.front())) held_back_.insert(key);
  line_up_for_room(queue.front());
  waiting_.insert(std::move(node));
}

}  // namespace atolldb::region
