#pragma once
// The queues in which requests wait for their keys (docs/internals/replication.md, rules 10, 12, 23, 24 and
// 49).
//
// A request waits in these cases:
// - A conditional write of its key is undecided. Nothing may overtake such a write, because the next
//   coordinator could not tell what came before it.
// - W replicas do not have the election's decisions on pending conditional writes (verdicts) yet. A read of
//   all keys also waits until the writes that the election has upheld are applied.
// - It writes, and too few replicas are up, or a backup's barrier holds the partition (feed_cuts.h).
// - It is a batched write, script or transaction, and so runs on a private copy of its key (a draft). It also
//   waits until this region's updates of the key are committed. A paused request stays at the head.
// - One of its keys is kept for others (key_locks.h).
// - It writes, and an earlier coordinator's write of its group is pending (rule 47).
// - It is a conditional write, and the partition's pending writes are at their size limit. Such writes get
//   room in the order of their tickets, whatever their keys and kinds.
// - It is a large transaction that has lacked memory, and is not yet the first of the node's DraftLine.
// - It is a read that has waited before, and many large replies are in flight.
//
// A request on several keys waits in the queue of Request::key. From the head of that queue, it claims its
// other keys under its ticket. Tickets never decrease along a queue: a request that passes another takes its
// ticket.
//
// The requests of a key keep their order, with these exceptions:
// - The holder of a lock goes ahead of the requests that wait for the lock.
// - The pop of a woken client goes ahead of the requests that have not begun.
// - An SMOVE that waits for its lock is passed by the requests that need no draft.
// - A single command that runs as a transaction yields, as no later request of its connection is waiting.
//   After each such command, the key's other requests and other regions' updates go ahead of the next one.

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "region/core/operations/replies.h"
#include "region/core/quorum/quorum.h"
#include "region/core/quorum/verdicts.h"
#include "region/core/scheduler/key_locks.h"

namespace atolldb::region {

class LargeRemoval;

// The state of a request that runs as a large removal (rule 90), which can take several batches.
struct RemovalState {
  std::shared_ptr<LargeRemoval> rest;  // This is the work that no update has done yet, or nullptr for all.
  std::optional<Dot> latest_update;
  bool is_between_updates = false;  // The request's batch has been submitted, and only keeps the key.
};

class KeyWaits {
 public:
  struct Waiter {
    Request request;
    ReplyTo to;
    Instant deadline;
    uint64_t ticket = 0;
    // These are the keys that the request has declared or met so far, or nullptr for Request::key alone.
    std::shared_ptr<KeyClaim> claim = nullptr;
    bool has_declared = false;                  // The declared keys have been added to `claim`.
    bool pauses = false;                        // See KeyLocks::Asker.
    std::shared_ptr<KeyBatch> batch = nullptr;  // This is set once the request has begun.
    // The request's timeout does not allow for a script that pauses, nor for a large draft.
    bool is_long_running = false;
    bool had_room = false;           // The request has been given its turn after it had waited for room.
    bool has_lacked_memory = false;  // This stays set if the request loses its place in the DraftLine.
    std::shared_ptr<RemovalState> removal = nullptr;
    std::shared_ptr<DraftLine::Place> awaited_memory = nullptr;
    Instant moved_up{INT64_MIN / 2};  // The request before this one has left the queue at this time.
    // The request has been undone, because it would have used this key's items ahead of woken clients.
    std::optional<Key> reserved_key = std::nullopt;

    bool is_partly_done() const { return removal && removal->latest_update; }
    KeyLocks::Asker asker(bool is_in_draft = false) const {
      return {request, ticket, claim.get(), pauses, is_in_draft};
    }
  };
  using Execute = std::function<void(const Request& request, const ReplyTo& to, Instant deadline)>;

  KeyWaits(const NodeState& node, Work& work, Partition& partition, const Quorum& quorum, Verdicts& verdicts,
           const Replies& replies)
      : node_(node),
        work_(work),
        partition_(partition),
        quorum_(quorum),
        verdicts_(verdicts),
        replies_(replies),
        locks_(node, work, partition) {}

  uint64_t last_ticket() const { return last_ticket_; }
  KeyLocks& locks() { return locks_; }
  const KeyLocks& locks() const { return locks_; }
  bool empty() const { return waiting_.empty(); }
  size_t keys() const { return waiting_.size(); }
  // Returns true if the request was queued, or refused because too many requests wait. `stale` marks a read
  // that asks for fewer than R replicas. It may pass queued requests, but not an undecided conditional write.
  bool hold(const Request& request, const ReplyTo& to, Instant deadline, bool stale);
  // Puts a write that hold() has let run, and that has asked for portions, at the head of its queue.
  void hold_removal(const Request& write, const ReplyTo& to, Instant deadline);
  // Returns whether a plain read may run now. Unlike hold(), this never queues the read.
  bool admit_shared_read(const Request& read);
  // A conditional write of this key is committed, so the key's requests may go on.
  void note_committed(KeyView key) {
    locks_.forget_applied();
    if (!locks_.gatherings.empty()) begin_gathering(key);
    if (!empty() && waiting_.contains(Key(key))) released_.emplace_back(key);
  }
  // Executes the requests that need not wait any longer.
  void run(const Execute& execute);
  // Calls run() if a key has been unblocked, for example because its first request has timed out.
  void run_released(const Execute& execute) {
    if (!released_.empty() || locks_.claims.has_freed || can_grant_room()) run(execute);
  }
  // Makes the next run() check the requests that wait for replicas, for a lock or for a merge.
  void release_held_back() { released_.insert(released_.end(), held_back_.begin(), held_back_.end()); }
  // No write runs before this time, which replaces the time of the previous call.
  void block_writes_until(Instant until);
  bool blocks_writes() const { return node_.now.monotonic < writes_blocked_until_; }
  // Shortens the timeouts of requests that wait for replicas, because the quorum is unreachable (cut_off.h).
  void shorten_deadlines();
  // Drops the paused scripts, which have had no effect, so that they do not delay a handover. They and the
  // requests behind them return to the router, or are refused if the node is stopping.
  void interrupt_long_scripts();
  // Returns the queues in which no request has begun to the router, so that a handover need not wait for
  // them.
  void return_unstarted();
  // Returns whether a request may be waiting for the next request of another transaction.
  bool awaits_holder() const { return !held_back_.empty() && !locks_.claims.empty(); }
  // Rejects the requests that time out by `due`; none has had an effect. Also ends the locks that expire.
  void expire(Errc code, const char* why, Instant due);

  // Answers that the request was not carried out, or only in part.
  void refuse(const Waiter& waiter, const Error& why) const;
  // Returns whether the key's first request has paused in a script.
  bool is_in_script(const Key& key) const {
    return has_begun(key) && waiting_.at(key).front().is_long_running;
  }
  // Locks the keys of a transaction that has left its queue. See KeyLocks::begin_hold().
  void begin_hold(Waiter& transaction, std::shared_ptr<KeyBatch> open);
  // Hands the locked keys and the open batch, if any, to the holder's next request.
  void end_hold(Waiter& transaction);
  // Refuses the requests that only try a lock, and that might otherwise wait for another transaction's lock.
  void refuse_stalled_tries() {
    if (!tried_.empty()) refuse_tries_behind_holds();
  }
  // Counts the requests that wait for the key, if one of them has stopped at the items of its woken clients.
  size_t count_behind_woken(const Key& key) const;
  // Returns whether the key is between two parts of a split transaction, where no read may see it.
  bool blocks_reads(const Key& key) const;
  // Returns whether a request that needs no draft may run on one, to share the update of a guarded write. A
  // busy key would otherwise take only one guarded write per round trip (rule 46).
  bool may_join_guarded(const Waiter& waiter) const;

  // These three manage SMOVE's lock on a set member. hold_member() requires that hold() has let the step run.
  bool holds_member(const Request& step) const { return locks_.members.is_holder(step); }
  void hold_member(const Request& step) { locks_.members.hold(step, locks_.held_until()); }
  void release_member(const Request& step) {
    locks_.members.release(step);
    locks_.claims.has_freed |= !locks_.claims.empty();
    note_committed(step.key);
  }
  // Returns a key whose first request is a transaction or batched write that can run now. The caller then
  // runs the key's requests (the key's turn), and calls end_turn().
  std::optional<Key> take_due();

  // -- Weak writes that lack a quorum (rule 35). A candidate may call these functions, too.
  // Returns whether the weak write may pass the key's waiting requests.
  bool lets_weak_pass(const Request& request) const;
  // Queues a weak write for which lets_weak_pass() is false.
  void hold_until_quorum(const Request& request, const ReplyTo& to, Instant deadline);
  // A candidate never calls run(), and may drop `released_`: the first run() finds all keys in `held_back_`.
  void forget_released() { released_.clear(); }
  // Removes and returns, in order, the queued weak writes that lack a quorum and may now pass the others.
  std::vector<Waiter> take_weak(const std::function<bool(const Request&)>& lacks_quorum);

  // -- While KeyScheduler runs the requests of a key
  // Returns the key's first request if it need not wait any longer, or nullptr. With `joins`, the request
  // is to join a running batch.
  Waiter* next_ready(const Key& key, bool joins = false);
  bool begins_with_woken_pop(const Key& key) const { return is_woken_pop(waiting_.at(key).front().request); }
  // Returns the ticket of the key's first request, or nothing if no request waits.
  std::optional<uint64_t> first_ticket(const Key& key) const;
  // These add a key, or its whole group, to the claim of a running request. They return false if a key is
  // busy.
  bool take_key(Waiter& running, KeyView key);
  bool take_group(Waiter& running);
  // Returns false if the request has passed others as a short read, and therefore has to be undone.
  bool try_pause(Waiter& running);
  KeyClaim& claim_of(Waiter& waiter);
  // Drops the request's draft. The request then waits for all keys of its claim.
  void undo(Waiter& waiter);
  // Requires: next_ready() has returned the request.
  Waiter take_first(const Key& key);
  // Schedules the key's first request to continue in a later iteration of the event loop.
  void pause(const Key& key);
  // Stops running the key's batch. The key's other requests go on with the next run().
  void end_turn(const Key& key);

 private:
  using Queue = std::deque<Waiter>;

  // Returns whether W replicas have the election's decisions on conditional writes, which all requests await.
  // The first call that returns true schedules all waiting keys for the next run().
  bool try_open();
  bool is_held_back(const Request& request) const {
    return (blocks_writes() && !reads_key(request.op)) || lacks_replicas(request) ||
           partition_.awaits_merge(request) || waits_for_inherited(request);
  }
  bool is_pending_full() const;
  bool can_grant_room() const { return !room_line_.empty() && !room_kept_for_ && !is_pending_full(); }
  uint64_t rank_for_room(const Request& request, uint64_t ticket) const;
  bool lacks_room(const Request& request, uint64_t ticket) const;
  void line_up_for_room(const Waiter& first);
  void grant_room(const Execute& execute, size_t& items);
  void refuse_tries_behind_holds();
  void refuse_locks_of(NodeNumber sender);
  void note_starving_listings();
  void return_queues(bool (*is_selected)(const Waiter& first));
  bool must_wait(Waiter& first, bool joins = false);
  void begin_gathering(KeyView key);
  bool shares_update(const Key& key, const Queue& queue) const;
  bool is_busy(const KeyLocks::Asker& asker, const Key& key) const;
  bool is_any_busy(const KeyLocks::Asker& asker, KeyClaim& claim) const;
  void claim_declared(Waiter& waiter);
  void take_places(Waiter& first);
  bool has_begun(const Key& key) const;
  void run_queue(const Key& key, const Execute& execute, size_t& items);
  bool goes_first(const Waiter& waiter) const;
  bool waits_for_inherited(const Request& request) const;
  bool stays_ahead_of_woken(const Waiter& waiter) const;
  bool lacks_replicas(const Request& request) const;
  bool is_behind_others(const Request& request, bool stale) const;
  bool waits_for_replies(const Request& request, const ReplyTo& to) const;
  bool has_room_for(const Request& request) const;
  bool admit(const Request& request, const ReplyTo& to);
  bool is_key_busy(const Request& request) const;
  void ask_for_turn(const Request& first);
  bool is_moving(const Waiter& first) const;
  Instant renew_in_moving_queue(Waiter& waiter);
  void forget(const Waiter& waiter);
  void return_to_router(Waiter& waiter) const;
  bool is_plain_move(const Request& step) const;

  const NodeState& node_;
  Work& work_;
  Partition& partition_;
  const Quorum& quorum_;
  Verdicts& verdicts_;
  const Replies& replies_;
  KeyLocks locks_;
  std::map<Key, Queue> waiting_;
  std::vector<Key> released_;  // keys whose first request may go on
  std::set<Key> held_back_;    // keys whose first request waits for replicas, a lock or a merge
  std::set<Key> in_turn_;      // keys that are scheduled to run, in ScriptTurns or in due_
  std::vector<Key> due_;
  std::set<Key> tried_;  // The queues of these keys may have requests with arg::TriesLock.
  // The first requests of these keys wait for room among the pending writes, in the order of rank_for_room().
  std::set<std::pair<uint64_t, Key>> room_line_;
  std::optional<Key> room_kept_for_;  // This key has left the line, and its turn has yet to begin.
  uint64_t last_ticket_ = 0;
  Instant writes_blocked_until_{INT64_MIN};
  Instant gathers_until_{INT64_MIN};  // The latest timer for the end of a gathering is due then.
  // While run() executes a request, this is the request's ticket, which hold() then uses again. Otherwise it
  // is 0.
  uint64_t resumed_ticket_ = 0;
  std::unique_ptr<Waiter> resumed_removal_;  // That request has asked for portions.
};

// Returns the response to a large removal that has stopped after some of its updates.
Response partly_removed(const Error& why);

// Extends the timeout of a Redis request that waits for a busy key (patience.h). A large one may take longer.
void extend_deadline(const NodeState& node, Work& work, KeyWaits::Waiter& waiter);

}  // namespace atolldb::region
