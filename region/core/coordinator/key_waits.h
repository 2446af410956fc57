#pragma once
// The queues in which requests wait for their keys (docs/internals/replication.md, rules 10, 12, 23 and 24).
//
// A request waits in these cases:
// - A conditional write of its key is undecided. Nothing may overtake such a write, because the next
//   coordinator could not tell what came before it.
// - W replicas do not have the election's decisions on pending conditional writes (verdicts) yet. A read of
//   all keys also waits until the writes that the election has upheld are applied.
// - It writes, and too few replicas are up.
// - It is a batched write, script or transaction, and so runs on a private copy of its key (a draft). It also
//   waits until this region's updates of the key are committed. A paused request stays at the head.
// - It writes a key that a transaction has locked (request_transaction.h), or a set member that an SMOVE has
//   locked (member_holds.h). Such a lock is called a hold. It may end at any time, and its holder then fails.
// - It may remove items for which blocked clients are being woken (rule 43).
// - It is a read that has waited before, and many large replies are in flight.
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
#include <vector>

#include "region/core/coordinator/member_holds.h"
#include "region/core/operations/replies.h"
#include "region/core/quorum/quorum.h"
#include "region/core/quorum/verdicts.h"

namespace atolldb::region {

struct KeyBatch;

class KeyWaits {
 public:
  // A lock on a key or member expires this long after its holder's latest request.
  static constexpr Duration kHeldFor = Duration::seconds(2);

  struct Waiter {
    Request request;
    ReplyTo to;
    Instant deadline;
    std::shared_ptr<KeyBatch> batch = nullptr;  // This is set once the request has begun.
    bool has_long_script = false;  // The request's timeout does not allow for a script that pauses.
  };
  using Execute = std::function<void(const Request& request, const ReplyTo& to, Instant deadline)>;

  KeyWaits(const NodeState& node, Work& work, Partition& partition, const Quorum& quorum, Verdicts& verdicts,
           const Replies& replies)
      : node_(node),
        work_(work),
        partition_(partition),
        quorum_(quorum),
        verdicts_(verdicts),
        replies_(replies) {}

  bool empty() const { return waiting_.empty(); }
  size_t keys() const { return waiting_.size(); }
  // Returns true if the request was queued, or refused because too many requests wait. `stale` marks a read
  // that asks for fewer than R replicas. It may pass queued requests, but not an undecided conditional write.
  bool hold(const Request& request, const ReplyTo& to, Instant deadline, bool stale);
  // A conditional write of this key is committed, so the key's requests may go on.
  void note_committed(const Key& key) {
    if (waiting_.contains(key)) released_.push_back(key);
  }
  // Executes the requests that need not wait any longer.
  void run(const Execute& execute);
  // Calls run() if a key has been unblocked, for example because its first request has timed out.
  void run_released(const Execute& execute) {
    if (!released_.empty()) run(execute);
  }
  // Makes the next run() check the requests that wait for replicas, for a lock or for a merge.
  void release_held_back() { released_.insert(released_.end(), held_back_.begin(), held_back_.end()); }
  // Shortens the timeouts of requests that wait for replicas, because the quorum is unreachable (cut_off.h).
  void shorten_deadlines();
  // Drops the paused scripts, which have had no effect, so that they do not delay a handover. They and the
  // requests behind them return to the router, or are refused if the node is stopping.
  void interrupt_long_scripts();
  // Rejects the requests that time out by `due`; none has had an effect. Also ends the locks that expire.
  void expire(Errc code, const char* why, Instant due);

  // Answers that the request was not carried out.
  void refuse(const Waiter& waiter, const Error& why) const;
  // Returns whether a script or transaction has begun on the key. No other update may change the key then.
  bool is_in_transaction(const Key& key) const;
  bool is_in_script(const Key& key) const {
    return is_in_transaction(key) && waiting_.at(key).front().has_long_script;
  }
  // Locks the key until the transaction's next request. If this request is committed by itself instead of
  // staying buffered in `open`, the lock also blocks reads. Requires: the key is not locked.
  void begin_hold(const Request& transaction, std::shared_ptr<KeyBatch> open);
  // Unlocks the key. Returns the batch that the lock's holder has left open, or nullptr.
  std::shared_ptr<KeyBatch> end_hold(const Key& key) { return std::move(holds_.extract(key).mapped().open); }
  bool is_holder(const Request& transaction) const;
  bool holds_any() const { return !holds_.empty(); }
  // Returns whether the request's transaction has locked any key of the partition.
  bool holds_any_for(const Request& request) const;
  bool is_held(const Key& key) const { return !holds_.empty() && holds_.contains(key); }
  // Returns whether the key is between two parts of a split transaction, where no read may see it.
  bool blocks_reads(const Key& key) const;
  // Returns whether a request that needs no draft may run on one, to share the update of a guarded write. A
  // busy key would otherwise take only one guarded write per round trip (rule 46).
  bool may_join_guarded(const Waiter& waiter) const;

  // These three manage SMOVE's lock on a set member. hold_member() requires that hold() has let the step run.
  bool holds_member(const Request& step) const { return members_.is_holder(step); }
  void hold_member(const Request& step) { members_.hold(step, node_.now.monotonic + kHeldFor); }
  void release_member(const Request& step) {
    members_.release(step);
    note_committed(step.key);
  }
  // Returns true if an update from another node must wait, because a transaction is using its key. The key is
  // then kept free for a while after that transaction, so that the update's retry can succeed.
  bool defers_arrival(const Key& key);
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
  // Returns the key's first request if it need not wait any longer, or nullptr.
  Waiter* next_ready(const Key& key);
  // Returns whether `next` could remove items that `last` may have added for blocked clients.
  bool must_wake_between(const Request& last, const Request& next) const;
  // Requires: next_ready() has returned the request.
  Waiter take_first(const Key& key);
  // Schedules the key's first request to continue in a later iteration of the event loop.
  void pause(const Key& key);
  // Stops running the key's batch. The key's other requests go on with the next run().
  void end_turn(const Key& key);

 private:
  using Queue = std::deque<Waiter>;
  struct Hold {
    Bytes holder;
    Instant until;
    bool blocks_reads = false;
    std::shared_ptr<KeyBatch> open;
  };

  // Returns whether W replicas have the election's decisions on conditional writes, which all requests await.
  // The first call that returns true schedules all waiting keys for the next run().
  bool try_open();
  bool is_held_back(const Request& request) const {
    return waits_for_hold(request) || lacks_replicas(request) || partition_.awaits_merge(request) ||
           waits_for_inherited(request) || yields_to_arrival(request) || waits_for_woken(request);
  }
  bool goes_first(const Waiter& waiter) const;
  bool waits_for_inherited(const Request& request) const;
  bool yields_to_arrival(const Request& request) const;
  bool waits_for_woken(const Request& request) const;
  bool stays_ahead_of_woken(const Waiter& waiter) const;
  bool waits_for_hold(const Request& request) const;
  bool lacks_replicas(const Request& request) const;
  bool is_behind_others(const Request& request, bool stale) const;
  bool has_own_uncommitted(KeyView key) const;
  bool waits_for_replies(const Request& request, const ReplyTo& to) const;
  bool has_room_for(const Request& request) const;
  bool admit(const Request& request, const ReplyTo& to);
  bool is_key_busy(const Request& request) const;
  void ask_for_turn(const Request& first);
  void forget(const Waiter& waiter) const;
  void return_to_router(Waiter& waiter) const;
  bool is_plain_move(const Request& step) const;

  const NodeState& node_;
  Work& work_;
  Partition& partition_;
  const Quorum& quorum_;
  Verdicts& verdicts_;
  const Replies& replies_;
  std::map<Key, Queue> waiting_;
  std::vector<Key> released_;  // keys whose first request may go on
  std::set<Key> held_back_;    // keys whose first request waits for replicas, a lock or a merge
  std::set<Key> in_turn_;      // keys that are scheduled to run, in ScriptTurns or in due_
  std::vector<Key> due_;
  std::map<Key, Hold> holds_;
  MemberHolds members_;
  // Each of these keys is kept free until the given time, for the retry of a deferred update.
  std::map<Key, Instant> arrivals_;
};

// Extends the timeout of a Redis request that waits for a busy key, up to kPatienceMaxMs (patience.h).
void extend_deadline(const NodeState& node, Work& work, KeyWaits::Waiter& waiter);

}  // namespace atolldb::region
