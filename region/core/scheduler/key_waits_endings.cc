// Ends the waits of requests that will not run here, because they time out or the partition is handed over.

#include <algorithm>

#include "crdt/base/errc_name.h"
#include "region/core/operations/conditions.h"
#include "region/core/scheduler/key_waits.h"
#include "region/core/state/cut_off.h"
#include "region/core/state/patience.h"

namespace atolldb::region {

namespace {
constexpr const char* kLongTransaction =
    "the request timed out during a large transaction on its key; send smaller transactions";
constexpr const char* kLongMerge = "the request timed out while a large update of its key was being merged";
constexpr const char* kLongHold = "the request timed out while commands on several keys held its key";
constexpr const char* kLongLine =
    "nothing was done: the request timed out while other large commands used the memory for them; send fewer "
    "at once";
constexpr const char* kTooFewUp = "nothing was done: too few replicas of the key are up for a write";
constexpr const char* kBehindTooFewUp =
    "nothing was done: too few replicas of the key are up for an earlier write, which this request follows";
constexpr const char* kBehindCondition =
    "the request timed out before an earlier conditional write of the key was committed";
}  // namespace

// The message of `why` is left out, because it may say that nothing was done.
Response partly_removed(const Error& why) {
  return uncertain(
      general_code(why.code),
      std::string("a large removal was interrupted (") + name_of(general_code(why.code)) +
          "), and may have removed only some of its items; examine the key, and remove the rest");
}

void KeyWaits::shorten_deadlines() {
  for (auto& [key, queue] : waiting_)
    for (Waiter& waiter : queue)
      if (lacks_replicas(waiter.request) || partition_.conditional.waits_for(key) ||
          !verdicts_.all_were_held())
        waiter.deadline = shortened(waiter.deadline, node_.now.monotonic);
}

// Whatever such a request waits for may itself be waiting for a lock, but only for a lock in this partition.
void KeyWaits::refuse_tries_behind_holds() {
  const auto tries = [](const Waiter& waiter) { return arg::TriesLock::of(waiter.request); };
  std::erase_if(tried_, [&](const Key& key) {
    const auto at = waiting_.find(key);
    if (at == waiting_.end() || std::ranges::none_of(at->second, tries)) return true;
    if (!locks_.holds_any()) return false;
    const Waiter* const running = in_turn_.contains(key) ? &at->second.front() : nullptr;
    const auto refused = std::erase_if(at->second, [&](const Waiter& waiter) {
      if (!tries(waiter) || waiter.batch || &waiter == running) return false;
      forget(waiter);
      refuse(waiter, {Errc::busy, "another transaction has locked keys of this partition"});
      return true;
    });
    if (refused > 0) released_.push_back(key);
    if (at->second.empty()) waiting_.erase(at);
    return false;
  });
}

// A node that has let one lock expire may have given up its other requests for locks, too. Each of them would
// block its keys for a whole lease. A transaction that is still alive begins again.
void KeyWaits::refuse_locks_of(NodeNumber sender) {
  if (sender == NodeNumber{}) return;
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    const auto refused = std::erase_if(at->second, [&](const Waiter& waiter) {
      if (waiter.to.via != sender || waiter.to.unsure || waiter.batch || !stays_open(waiter.request) ||
          has_flag(waiter.request, TransactionFlag::continues))
        return false;
      forget(waiter);
      refuse(waiter, {Errc::busy, "another lock of this transaction's node has expired; nothing was done"});
      return true;
    });
    if (refused > 0) released_.push_back(at->first);
    at = at->second.empty() ? waiting_.erase(at) : std::next(at);
  }
}

void KeyWaits::interrupt_long_scripts() {
  return_queues([](const Waiter& first) { return first.is_long_running; });
}

void KeyWaits::return_unstarted() {
  return_queues([](const Waiter& first) { return first.batch == nullptr; });
}

// A transaction that has locked keys stays, because another coordinator could not continue it.
void KeyWaits::return_queues(bool (*is_selected)(const Waiter& first)) {
  const auto has_locks = [this](const Waiter& waiter) {
    return waiter.request.passes_holds || locks_.holds_any_for(waiter.request);
  };
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    if (!is_selected(at->second.front()) || std::ranges::any_of(at->second, has_locks)) {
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

// Drafts that overlap in time could otherwise delay some expiry for ever.
void KeyWaits::note_starving_listings() {
  constexpr Duration kStarvingAfter = Duration::millis(500);
  locks_.starving_ticket = UINT64_MAX;
  if (locks_.claims.empty()) return;
  for (const auto& [key, queue] : waiting_)
    if (const Waiter& first = queue.front(); locks_.lists_delayed_expiry(first.request) &&
                                             node_.now.monotonic - first.to.trace.arrived >= kStarvingAfter)
      locks_.starving_ticket = std::min(locks_.starving_ticket, first.ticket);
}

void KeyWaits::expire(Errc code, const char* why, Instant due) {
  // A transaction does not renew a lock after its last request, which may have to wait here.
  if (locks_.holds_any())
    for (const auto& [key, queue] : waiting_)
      if (const Request& first = queue.front().request;
          continues_commit(first) && due < queue.front().deadline)
        locks_.renew_hold(key, name_of_transaction(first));
  for (const NodeNumber sender : locks_.expire(due, released_))
    if (code == Errc::timeout) refuse_locks_of(sender);
  const Instant usual_deadline = node_.now.monotonic + Duration::millis(kDeadlineDefaultMs);
  const Duration merge_pause = work_.large_updates.pause(node_.now.monotonic);
  const bool commits_slowly = merge_pause + node_.peers.distance() > Duration{};
  const bool serves = verdicts_.all_were_held() && !partition_.staging.is_merging();
  const bool may_extend = !waiting_.empty() && quorum_.reaches() && !is_cut_off(node_, partition_.id);
  note_starving_listings();
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    Waiter& first = at->second.front();
    // Some waits end without an event, for example when a woken client lets its reservation expire, or when
    // an earlier coordinator or a sync brings the outcome of the key's pending write.
    const bool is_idle =
        serves && !in_turn_.contains(at->first) && !partition_.conditional.waits_for(at->first);
    if ((is_idle || held_back_.contains(at->first)) && !must_wait(first)) released_.push_back(at->first);
    // The first of the DraftLine leaves the line if it cannot begin, since it may be waiting for a later one.
    for (Waiter& waiter : at->second)
      if (waiter.awaited_memory && waiter.awaited_memory->is_first() &&
          (&waiter != &first || !serves || partition_.conditional.waits_for(at->first) || must_wait(first)))
        waiter.awaited_memory.reset();
    const bool awaits_slow_update = partition_.awaits_merge(first.request) ||
                                    (commits_slowly && partition_.conditional.waits_for(at->first));
    const bool is_claimed =
        !first.batch && locks_.claims.any_on(at->first, [](const KeyClaim&) { return true; });
    const bool has_holder =
        is_claimed || locks_.members.holds_any_of(at->first) || locks_.blocks_listing(first.asker());
    const bool makes_progress = may_extend && (first.batch || has_holder || awaits_slow_update);
    // Scripts that share only a further key have separate queues, and wait in the line of that key's claims.
    const bool moves = may_extend && (is_moving(first) || (is_claimed && runs_script(first.request.op)));
    const bool at_turn = in_turn_.contains(at->first) && !is_batched(at->second.front().request.op);
    const bool of_transaction = is_transaction(at->second.front().request.op);
    const auto lacks_quorum = [this](const Request& request) {
      return !reads_key(request.op) && !quorum_.reaches(write_quorum(request));
    };
    const bool first_lacks_quorum = lacks_quorum(at->second.front().request);
    const auto gone = std::erase_if(at->second, [&](Waiter& waiter) {
      if (makes_progress && (!waiter.batch || waiter.is_long_running) && !lacks_quorum(waiter.request))
        extend_deadline(node_, work_, waiter);
      // A command that runs as its own transaction has a long timeout to wait for its key, not for replicas.
      if (is_yielding(waiter.request) && !reads_key(waiter.request.op) &&
          !quorum_.reaches(write_quorum(waiter.request)))
        waiter.deadline = std::min(waiter.deadline, usual_deadline);
      if (due < (moves && !lacks_quorum(waiter.request) ? renew_in_moving_queue(waiter) : waiter.deadline))
        return false;
      forget(waiter);
      // A retried increment may have run before, so it cannot be rejected as not done.
      if (waiter.to.unsure)
        return_to_router(waiter);
      else if (code == Errc::timeout && waiter.awaited_memory && !first_lacks_quorum)
        refuse(waiter, {code, kLongLine});
      else if (code == Errc::timeout && has_holder && !first_lacks_quorum)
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
  std::erase_if(room_line_, [this](const auto& place) {
    const auto at = waiting_.find(place.second);
    return at == waiting_.end() ||
           rank_for_room(at->second.front().request, at->second.front().ticket) != place.first;
  });
}

}  // namespace atolldb::region
