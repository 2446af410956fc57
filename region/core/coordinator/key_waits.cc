#include "region/core/coordinator/key_waits.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/member_versions.h"
#include "region/core/state/cut_off.h"
#include "region/core/state/patience.h"
#include "region/request/request_list.h"

namespace atolldb::region {

namespace {
constexpr size_t kWaitingBytesMax = 64u << 20;  // for the whole node
// Commands that run as their own transaction may be large, so a lower limit leaves room for other requests.
constexpr size_t kYieldingBytesMax = 48u << 20;
// A key is kept free this long for a deferred update. Its sender retries much sooner, unless it has gone.
constexpr Duration kArrivalAwaitedFor = Duration::millis(500);
// This limits a partition's pending conditional writes, because one Promise or Chunk has to list them all.
constexpr size_t kPendingBytesMax = 2u << 20;
constexpr const char* kLongTransaction =
    "the request timed out during a large transaction on its key; send smaller transactions";
constexpr const char* kLongMerge = "the request timed out while a large update of its key was being merged";
constexpr const char* kLongHold = "the request timed out while commands on several keys held its key";
constexpr const char* kTooFewUp = "nothing was done: too few replicas of the key are up for a write";
constexpr const char* kBehindTooFewUp =
    "nothing was done: too few replicas of the key are up for an earlier write, which this request follows";
constexpr const char* kBehindCondition =
    "the request timed out before an earlier conditional write of the key was committed";

// Returns whether a transaction has locked the request's key, and the request does not wait for that lock. A
// read then runs, and another transaction fails, so no two transactions wait for each other. A lock between
// the parts of a split transaction admits only its owner. The others wait, which cannot deadlock, because the
// owner's next part waits for no other key.
bool passes_hold(const auto& holds, const Request& request) {
  if (!request.passes_holds || !(reads_key(request.op) || is_transaction(request.op))) return false;
  const auto at = holds.find(request.key);
  if (at == holds.end()) return false;
  return !at->second.blocks_reads ||
         (is_transaction(request.op) && at->second.holder == name_of_transaction(request));
}

bool asks_for_member(const Request& request) { return takes_hold(step_of(request)); }

bool is_woken_pop(const Request& request) { return request.passes_holds && is_batched(request.op); }

// The workers of a queue may take each other's items. If their pops waited, so would the pushes behind them.
bool may_take_from_woken(const Request& request) {
  if (arg::Count::belongs_to(request.op) && request.value == kPopMayBlock) return false;
  return !is_read(request.op) && !request.passes_holds && !has_trait(request.op, op_table::kAddsItems);
}
}  // namespace

// The request needs a full default timeout after its wait, plus the time in which replicas may be merging. A
// node that has forwarded the request is notified, so that it can still tell a lost reply from a late one.
void extend_deadline(const NodeState& node, Work& work, KeyWaits::Waiter& waiter) {
  const Instant now = node.now.monotonic;
  const Instant wanted = now + Duration::millis(kDeadlineDefaultMs) + work.large_updates.pause(now);
  if (!is_patient(waiter.request) || wanted <= waiter.deadline) return;
  const int64_t added_ms = std::min((wanted - waiter.deadline).as_millis() + kPatienceStepMs,
                                    int64_t{kPatienceMaxMs} - int64_t{waiter.request.deadline_ms});
  if (added_ms <= 0) return;
  waiter.deadline = waiter.deadline + Duration::millis(added_ms);
  waiter.request.deadline_ms += static_cast<uint32_t>(added_ms);
  if (waiter.to.token != 0) work.out.send(waiter.to.via, ForwardReply{waiter.to.token, {}});
}

// Returns whether the step of an SMOVE is an ordinary addition or removal. The hold keeps the other requests
// of a batch away from the member, so the stored version is also the draft's.
bool KeyWaits::is_plain_move(const Request& step) const {
  if (step_of(step) != MoveStep::finish || !members_.is_holder(step)) return false;
  return step.op == Op::sadd ||
         has_no_new_addition(version_of_member(partition_.data(), step), version_seen_by(step));
}

bool KeyWaits::may_join_guarded(const Waiter& waiter) const {
  using namespace op_table;
  constexpr size_t kJoiningBytesMax = 32U << 10;
  const Request& request = waiter.request;
  if (info_of(request.op).site != OpSite::value || request.op == Op::set_context ||
      has_trait(request.op, kBatched | kNeedsUnchanged | kShowsSiblings | kRemovesIfEmpty) ||
      (step_of(request) != MoveStep::none && !is_plain_move(request)) || request.passes_holds ||
      waiter.to.weak || bytes_of(request) > kJoiningBytesMax)
    return false;
  return reads_key(request.op) ? request.r == 0 : is_guarded(request) || !request.id;
}

bool KeyWaits::goes_first(const Waiter& waiter) const {
  return waiter.batch || passes_hold(holds_, waiter.request) || members_.is_holder(waiter.request);
}

bool KeyWaits::stays_ahead_of_woken(const Waiter& waiter) const {
  return goes_first(waiter) || is_woken_pop(waiter.request);
}

// The pops of older nodes are not marked, and would wait for their own reservations.
bool KeyWaits::waits_for_woken(const Request& request) const {
  if (!work_.awaited.may_reserve_any() || !may_take_from_woken(request) ||
      canary(Canary::woken_client_overtaken))
    return false;
  const Key& key = request.key;
  const bool as_list = work_.awaited.is_reserved(key, false, node_.now.monotonic);
  const bool as_sorted_set = work_.awaited.is_reserved(key, true, node_.now.monotonic);
  if ((!as_list && !as_sorted_set) || !node_.compatibility.allows(Feature::woken_pops) ||
      is_in_transaction(key) || partition_.data().is_half_merged(key))
    return false;
  const crdt::Type type = partition_.data().type(key);
  return (as_list && type == crdt::Type::list) || (as_sorted_set && type == crdt::Type::zset);
}

bool KeyWaits::must_wake_between(const Request& last, const Request& next) const {
  return work_.awaited.has_waits(next.key) && !removes(last) && may_take_from_woken(next) &&
         !canary(Canary::batch_hides_pushed_item);
}

bool KeyWaits::try_open() {
  if (verdicts_.all_were_held()) return true;
  if (!verdicts_.all_held()) return false;
  verdicts_.note_all_held();
  for (const auto& [key, queue] : waiting_) released_.push_back(key);
  return true;
}

bool KeyWaits::hold(const Request& request, const ReplyTo& to, Instant deadline, bool stale) {
  const bool behind = !partition_.conditional.pending().empty() &&
                      partition_.conditional.waits_for(request.key) && !canary(Canary::verdict_overtaken) &&
                      !(canary(Canary::inquiry_passes_pending) && is_inquiry(request));
  const bool queued = !waiting_.empty() && is_behind_others(request, stale);
  const bool held_back = is_held_back(request);
  const bool free = !behind && !queued && !held_back && try_open();
  const bool paused = free && waits_for_replies(request, to);
  if (free && !paused && !runs_on_draft(request.op)) return false;
  if (!admit(request, to)) return true;
  Queue& queue = waiting_[request.key];
  const auto place =
      passes_hold(holds_, request) || members_.is_holder(request)
          ? std::ranges::find_if_not(queue, std::bind_front(&KeyWaits::goes_first, this))
      : is_woken_pop(request)
          ? std::ranges::find_if_not(queue, std::bind_front(&KeyWaits::stays_ahead_of_woken, this))
          : queue.end();
  queue.insert(place, {request, to, deadline});
  if (held_back) held_back_.insert(request.key);
  if (paused)
    released_.push_back(request.key);
  else if (free)
    ask_for_turn(request);
  return true;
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

// Returns whether the key has a conditional write, transaction or merge under way, which no write may pass.
bool KeyWaits::is_key_busy(const Request& request) const {
  return partition_.conditional.waits_for(request.key) || is_in_transaction(request.key) ||
         is_held(request.key) || partition_.awaits_merge(request);
}

bool KeyWaits::lets_weak_pass(const Request& request) const {
  const auto at = waiting_.find(request.key);
  const auto is_weak = [](const Waiter& waiter) { return waiter.to.weak; };
  return !is_key_busy(request) && (at == waiting_.end() || std::ranges::none_of(at->second, is_weak));
}

void KeyWaits::hold_until_quorum(const Request& request, const ReplyTo& to, Instant deadline) {
  if (!admit(request, to)) return;
  waiting_[request.key].push_back({request, to, deadline});
  held_back_.insert(request.key);
}

std::vector<KeyWaits::Waiter> KeyWaits::take_weak(const std::function<bool(const Request&)>& lacks_quorum) {
  std::vector<Waiter> out;
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    Queue& queue = at->second;
    const auto stays = [&](const Waiter& waiter) { return !waiter.to.weak || !lacks_quorum(waiter.request); };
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
  if (canary(Canary::transaction_overtaken) && !runs_on_draft(request.op) && is_in_transaction(request.key))
    return false;
  if (stale && step_of(request) == MoveStep::none) return is_in_transaction(request.key);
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
  return !(passes_hold(holds_, request) || members_.is_holder(request)) || goes_first(at->second.front());
}

bool KeyWaits::waits_for_hold(const Request& request) const {
  if (members_.blocks(request) && !canary(Canary::held_member_is_free)) return true;
  if (canary(Canary::open_draft_holds_nothing) && is_held(request.key) && !blocks_reads(request.key))
    return false;
  return is_held(request.key) && !passes_hold(holds_, request) &&
         (!is_plain_read(request) || asks_for_member(request) || holds_.at(request.key).blocks_reads);
}

// Scans wait for an earlier coordinator's pending writes, which may be acknowledged but are in no row yet.
bool KeyWaits::waits_for_inherited(const Request& request) const {
  if (partition_.conditional.pending().empty() ||
      !has_trait(request.op, op_table::kListsKeys | op_table::kReadsPartition))
    return false;
  return !canary(Canary::scan_misses_inherited) &&
         std::ranges::any_of(partition_.conditional.pending(), [](const auto& one) {
           return one.second.epoch != one.second.judged && one.second.verdict != Verdict::superseded;
         });
}

bool KeyWaits::yields_to_arrival(const Request& request) const {
  return !arrivals_.empty() && (is_yielding(request) || runs_script(request.op)) && !request.passes_holds &&
         arrivals_.contains(request.key) && !is_in_transaction(request.key);
}

bool KeyWaits::defers_arrival(const Key& key) {
  const bool is_taken = (is_in_transaction(key) && !canary(Canary::arrival_enters_busy_key)) || is_held(key);
  if (is_taken)
    arrivals_[key] = node_.now.monotonic + kArrivalAwaitedFor;
  else if (arrivals_.erase(key) > 0)
    note_committed(key);
  return is_taken;
}

bool KeyWaits::is_holder(const Request& transaction) const {
  return is_transaction(transaction.op) && is_held(transaction.key) &&
         holds_.at(transaction.key).holder == name_of_transaction(transaction);
}

bool KeyWaits::holds_any_for(const Request& request) const {
  const auto is_own = [&](const auto& hold) { return hold.second.holder == name_of_transaction(request); };
  return is_transaction(request.op) && std::ranges::any_of(holds_, is_own);
}

bool KeyWaits::blocks_reads(const Key& key) const {
  if (is_held(key)) return holds_.at(key).blocks_reads;
  return is_in_transaction(key) && has_flag(waiting_.at(key).front().request, TransactionFlag::continues);
}

void KeyWaits::begin_hold(const Request& transaction, std::shared_ptr<KeyBatch> open) {
  holds_[transaction.key] = {Bytes(name_of_transaction(transaction)), node_.now.monotonic + kHeldFor,
                             !is_uncommitted(transaction), std::move(open)};
  if (const auto at = waiting_.find(transaction.key); at != waiting_.end())
    std::stable_partition(at->second.begin(), at->second.end(), std::bind_front(&KeyWaits::goes_first, this));
}

// Reads pause while many large replies are in flight. The router checks this only before a read is queued.
bool KeyWaits::waits_for_replies(const Request& request, const ReplyTo& to) const {
  return work_.answers.are_many(node_.now.monotonic, to.via, work_.out.bytes()) && reads_key(request.op) &&
         !runs_on_draft(request.op);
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
  const bool is_faulty = runs_script(request.op) ? canary(Canary::script_on_unsettled_rows)
                                                 : canary(Canary::transaction_on_unsettled_rows);
  if ((runs_on_draft(request.op) || is_guarded(request)) && !is_faulty && has_own_uncommitted(request.key))
    return true;
  if (is_conditional(request) &&
      !partition_.commits.committed().covers(partition_.backlog.journalled_of(request.key)))
    return true;
  return !quorum_.reaches(write_quorum(request)) ||
         (partition_.conditional.pending_bytes() >= kPendingBytesMax && is_conditional(request));
}

// A failover may lose this region's uncommitted updates, yet keep a script or transaction that has read them.
// Updates of other regions do not count, because those regions would send them again.
bool KeyWaits::has_own_uncommitted(KeyView key) const {
  const auto is_ours = [this](const Actor& actor) { return node_.region_of(actor.node) == node_.region; };
  if (std::ranges::any_of(partition_.commits.bulk().entries(), is_ours, &crdt::DotSet::Entry::actor))
    return true;
  const auto of_key = partition_.commits.uncommitted_of(key);
  return of_key != nullptr && std::ranges::any_of(partition_.commits.uncommitted(), [&](const auto& one) {
           return one.second.is_among(of_key) && is_ours(one.first.actor);
         });
}

void KeyWaits::ask_for_turn(const Request& first) {
  if (!in_turn_.insert(first.key).second) return;
  if (runs_script(first.op))
    work_.scripts.add_new({partition_.id, first.key});
  else
    due_.push_back(first.key);
}

std::optional<Key> KeyWaits::take_due() {
  if (due_.empty()) return std::nullopt;
  Key key = std::move(due_.back());
  due_.pop_back();
  return key;
}

void KeyWaits::pause(const Key& key) { work_.scripts.add_paused({partition_.id, key}); }

bool KeyWaits::is_in_transaction(const Key& key) const {
  const auto at = waiting_.find(key);
  return at != waiting_.end() && at->second.front().batch != nullptr;
}

void KeyWaits::refuse(const Waiter& waiter, const Error& why) const {
  replies_.send(waiter.to, rejected(why));
}

KeyWaits::Waiter* KeyWaits::next_ready(const Key& key) {
  const auto at = waiting_.find(key);
  if (at == waiting_.end() || !try_open() || partition_.staging.is_merging() ||
      partition_.conditional.waits_for(key))
    return nullptr;
  Waiter& first = at->second.front();
  return is_held_back(first.request) ? nullptr : &first;
}

KeyWaits::Waiter KeyWaits::take_first(const Key& key) {
  const auto at = waiting_.find(key);
  Waiter first = std::move(at->second.front());
  at->second.pop_front();
  if (is_woken_pop(first.request)) work_.awaited.end_reservation(key);
  if (is_yielding(first.request))
    std::stable_partition(at->second.begin(), at->second.end(), [this](const Waiter& waiter) {
      return !is_yielding(waiter.request) || passes_hold(holds_, waiter.request);
    });
  if (at->second.empty()) waiting_.erase(at);
  forget(first);
  return first;
}

void KeyWaits::end_turn(const Key& key) {
  in_turn_.erase(key);
  if (waiting_.contains(key)) released_.push_back(key);
}

void KeyWaits::forget(const Waiter& waiter) const {
  if (runs_script(waiter.request.op)) work_.scripts.note_gone(waiter.request);
  work_.load.blocked_bytes -= bytes_of(waiter.request);
  --work_.load.waiting;
}

void KeyWaits::return_to_router(Waiter& waiter) const {
  work_.effects.give_back(std::move(waiter.to), std::move(waiter.request), waiter.deadline);
}

void KeyWaits::run(const Execute& execute) {
  if (!try_open() || partition_.staging.is_merging())
    return;  // While a sync is being merged, the rows are ahead of the version vector.
  std::vector<Key> keys = std::exchange(released_, {});
  if (partition_.conditional.pending_bytes() < kPendingBytesMax && quorum_.reaches())
    for (const Key& key : std::exchange(held_back_, {})) keys.push_back(key);
  size_t items = 0;
  for (const Key& key : keys) {
    // The queue is taken out of the map, because execute() may queue other requests of the key.
    auto node = waiting_.extract(key);
    if (node.empty()) continue;
    Queue& queue = node.mapped();
    while (!queue.empty() && !partition_.conditional.waits_for(key) && !is_held_back(queue.front().request)) {
      const bool shares = queue.size() > 1 && is_guarded(queue[0].request) && may_join_guarded(queue[0]) &&
                          may_join_guarded(queue[1]) && node_.host.interpreter != nullptr;
      if (shares || runs_on_draft(queue.front().request.op)) {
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
      execute(next.request, next.to, next.deadline);
      if (work_.effects.given_back() == returned) continue;
      // The request found no room and went back to the router, so the later requests follow it to keep order.
      for (Waiter& waiter : queue) {
        forget(waiter);
        return_to_router(waiter);
      }
      queue.clear();
    }
    if (queue.empty()) continue;
    if (is_held_back(queue.front().request)) held_back_.insert(key);
    waiting_.insert(std::move(node));
  }
}

void KeyWaits::shorten_deadlines() {
  for (auto& [key, queue] : waiting_)
    for (Waiter& waiter : queue)
      if (lacks_replicas(waiter.request) || partition_.conditional.waits_for(key) ||
          !verdicts_.all_were_held())
        waiter.deadline = shortened(waiter.deadline, node_.now.monotonic);
}

// A transaction that has locked keys stays, because another coordinator could not continue it.
void KeyWaits::interrupt_long_scripts() {
  const auto has_locks = [this](const Waiter& waiter) {
    return waiter.request.passes_holds || holds_any_for(waiter.request);
  };
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    if (!at->second.front().has_long_script || std::ranges::any_of(at->second, has_locks)) {
      ++at;
      continue;
    }
    for (Waiter& waiter : at->second) {
      forget(waiter);
      if (node_.leaving && !waiter.to.unsure)
        refuse(waiter, {Errc::unavailable, kScriptWasStopped});
      else
        return_to_router(waiter);
    }
    at = waiting_.erase(at);
  }
}

void KeyWaits::expire(Errc code, const char* why, Instant due) {
  std::erase_if(holds_, [&](const auto& hold) {
    if (due < hold.second.until) return false;
    released_.push_back(hold.first);
    return true;
  });
  members_.expire(due, released_);
  std::erase_if(arrivals_, [&](const auto& arrival) { return due >= arrival.second; });
  const Instant usual_deadline = node_.now.monotonic + Duration::millis(kDeadlineDefaultMs);
  const Duration merge_pause = work_.large_updates.pause(node_.now.monotonic);
  const bool may_extend = !waiting_.empty() && quorum_.reaches() && !is_cut_off(node_, partition_.id);
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    const Waiter& first = at->second.front();
    // No request of the key arrives when a woken client declines, or lets its reservation expire.
    if (held_back_.contains(at->first) && may_take_from_woken(first.request) && !is_held_back(first.request))
      released_.push_back(at->first);
    const bool awaits_large_update =
        partition_.awaits_merge(first.request) ||
        (merge_pause > Duration{} && partition_.conditional.waits_for(at->first));
    const bool has_holder = is_held(at->first) || members_.holds_any_of(at->first);
    const bool makes_progress = may_extend && (first.batch || has_holder || awaits_large_update);
    const bool at_turn = in_turn_.contains(at->first) && !is_batched(at->second.front().request.op);
    const bool of_transaction = is_transaction(at->second.front().request.op);
    const auto lacks_quorum = [this](const Request& request) {
      return !reads_key(request.op) && !quorum_.reaches(write_quorum(request));
    };
    const bool first_lacks_quorum = lacks_quorum(at->second.front().request);
    const auto gone = std::erase_if(at->second, [&](Waiter& waiter) {
      if (makes_progress && (!waiter.batch || waiter.has_long_script) && !lacks_quorum(waiter.request))
        extend_deadline(node_, work_, waiter);
      // A command that runs as its own transaction has a long timeout to wait for its key, not for replicas.
      if (is_yielding(waiter.request) && !reads_key(waiter.request.op) &&
          !quorum_.reaches(write_quorum(waiter.request)))
        waiter.deadline = std::min(waiter.deadline, usual_deadline);
      if (due < waiter.deadline) return false;
      forget(waiter);
      // A retried increment may have run before, so it cannot be rejected as not done.
      if (waiter.to.unsure)
        return_to_router(waiter);
      else if (code == Errc::timeout && has_holder)
        refuse(waiter, {code, kLongHold});
      else if (code == Errc::timeout && partition_.awaits_merge(waiter.request))
        refuse(waiter, {code, kLongMerge});
      else if (code == Errc::timeout && (lacks_quorum(waiter.request) || first_lacks_quorum))
        refuse(waiter, {code, lacks_quorum(waiter.request) ? kTooFewUp : kBehindTooFewUp});
      else if (code == Errc::timeout && at_turn)
        refuse(waiter, {code, of_transaction ? kLongTransaction : kNoTurn});
      else if (code == Errc::timeout && quorum_.reaches() && partition_.conditional.waits_for(at->first))
        refuse(waiter, {code, kBehindCondition});
      else
        refuse(waiter, {code, why});
      return true;
    });
    if (gone > 0) released_.push_back(at->first);  // A read behind the expired requests may be free to run.
    at = at->second.empty() ? waiting_.erase(at) : std::next(at);
  }
}

}  // namespace atolldb::region
