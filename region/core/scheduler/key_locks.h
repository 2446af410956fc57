#pragma once
// Decides whether a request may use a key now (docs/internals/replication.md, rules 24, 43 and 49). KeyWaits
// owns this object, and adds the order within each key's queue. A key can be kept for:
// - a paused script or transaction, or an older request that waits for several keys (key_claims.h);
// - a transaction between two of its requests, or an SMOVE (member_holds.h). Such a lock is called a hold. It
//   may end at any time, and its holder then fails;
// - a pending update that has read the key;
// - a prepared update of a transaction across groups (commit_records.h);
// - an update from another node that had to be deferred;
// - blocked clients that are being woken;
// - the requests that are about to join the key's next batch (gatherings.h).
//
// A request waits only for smaller tickets, and for what ends without waiting for a ticket. There is
// therefore no deadlock. Plain reads pass drafts, because buffered writes can be ordered after the read. That
// ends when a key of the draft expires, because the draft has seen the key alive.

#include <deque>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "region/core/replica/partition.h"
#include "region/core/scheduler/gatherings.h"
#include "region/core/scheduler/key_claims.h"
#include "region/core/scheduler/older/member_holds.h"
#include "region/core/state/node_state.h"
#include "region/request/request_transaction.h"

namespace atolldb::region {

struct KeyBatch;

inline bool asks_for_member(const Request& request) { return takes_hold(step_of(request)); }
inline bool is_woken_pop(const Request& request) {
  return (request.passes_holds && is_batched(request.op)) || arg::IsWoken::of(request);
}
// Returns whether the request may run on uncommitted updates. It commits and confirms nothing, because the
// last request of its transaction does that, and waits for those updates (rule 108).
inline bool leaves_commit_to_last(const Request& request) {
  return arg::HasCommitStep::of(request) && stays_open(request);
}

// Returns how much longer than usual the locks of this request's transaction last.
Duration extra_lease_of(const Request& transaction);

class KeyLocks {
 public:
  // A lock on a key or member expires this long after its holder's latest request.
  static constexpr Duration kHeldFor = Duration::seconds(2);
  // Returns when a lock expires that is taken now. A distant holder needs a round trip for each further lock.
  Instant held_until() const { return node_.now.monotonic + kHeldFor + node_.peers.distance() * 6; }
  bool is_distant() const { return node_.peers.distance() > Duration{}; }
  // A woken client's pop arrives after one round trip, and may then wait for one commit.
  Duration travel_of_woken() const { return node_.peers.distance() * 2; }

  struct Asker {
    const Request& request;
    uint64_t ticket;
    const KeyClaim* claim = nullptr;  // The request's own claim does not block it.
    bool pauses = false;              // The request is known to need more than one turn.
    // The request runs on a draft, or is about to join one. The draft's gate then protects woken clients.
    bool is_in_draft = false;

    // A read of several keys that ends in its first turn passes other drafts, as a read of one key does.
    bool is_short_read() const {
      return !pauses && uses_group(request) && is_plain_read(request) && !is_uncommitted(request) &&
             !request.passes_holds;
    }
  };
  struct Hold {
    Instant until;
    std::shared_ptr<KeyClaim> claim;
    std::shared_ptr<KeyBatch> open;  // This is the batch that the holder has left open, or nullptr.
    Duration extra_lease = {};
  };

  // Shows the keys as the earlier requests of a batch have left them.
  class EarlierWrites {
   public:
    virtual bool has_changed(const Key& key) const = 0;
    virtual crdt::Type type_of(const Key& key) = 0;

   protected:
    ~EarlierWrites() = default;
  };

  KeyLocks(const NodeState& node, const Work& work, Partition& partition)
      : claims(node.topology.placement), node_(node), work_(work), partition_(partition) {}

  // Returns whether the request's own key is kept for others.
  bool blocks(const Asker& asker) const;
  // Returns whether a read of all keys has to wait for prepared updates, or for a delayed expiry.
  bool blocks_listing(const Asker& asker) const;
  // These return whether a draft must not use a further key yet, or all keys of its group. A draft that has
  // the whole group still checks is_unsettled() for each key.
  bool blocks_key(const Asker& asker, const Key& key) const;
  bool blocks_group(const Asker& asker) const;
  bool is_unsettled(const Request& request, const Key& key) const;
  bool has_own_uncommitted(KeyView key) const;
  // Returns whether the request goes ahead of older requests on several keys, which may be waiting for it.
  bool passes_tickets(const Asker& asker) const;
  // Returns whether a paused script or transaction has the key. No other update may change the key then.
  bool is_in_transaction(KeyView key) const { return claims.has(key, KeyClaim::State::running); }
  bool blocks_weak_write(KeyView key) const;
  bool blocks_reads(KeyView key) const;

  // -- Expiries that wait for drafts
  // Returns whether an unfinished draft has seen a key alive that expires by this time.
  bool delays_expiry(uint64_t time_ms) const;
  // Returns whether the request reads all keys of the partition, and could see such a key expire.
  bool lists_delayed_expiry(const Request& request) const;
  // Returns whether the update that is being applied has seen the key alive, which has expired at `at_ms`.
  bool has_delayed_expiry(KeyView key, const Dot& update, uint64_t at_ms) const;
  // A listing with this ticket has long waited for such drafts, so later scripts and transactions wait for
  // it.
  uint64_t starving_ticket = UINT64_MAX;

  // -- Woken clients
  // Returns whether the request has to leave the items of its keys to woken clients.
  bool yields_to_woken(const Request& request) const;
  // Returns whether the key has or is about to get items that Redis would have given to blocked clients by
  // now. A stream counts only if the request `deletes` it. Requires: yields_to_woken().
  bool waits_for_woken(const Asker& asker, const Key& key, bool deletes,
                       EarlierWrites* batch = nullptr) const;

  // -- Holds
  // Locks the claim's keys until the transaction's next request. If this request is committed by itself
  // instead of staying buffered in `open`, the lock also blocks reads. Requires: the keys are not locked.
  void begin_hold(const Request& transaction, std::shared_ptr<KeyClaim> claim,
                  std::shared_ptr<KeyBatch> open);
  // Turns the hold that has just begun into the lock of a commit across groups, under the name `lock_name`.
  void grant_hold(const Request& transaction, Bytes lock_name, bool has_writes);
  // Extends the hold on the key, if the hold's name begins with `name`.
  void renew_hold(const Key& key, BytesView name);
  // Ends the hold on the key and drops its draft, if the hold has this name.
  void drop_hold(const Key& key, BytesView name);
  // Returns whether this transaction has a lock on the key, or is running under one.
  bool is_locked_by(KeyView key, BytesView transaction_id) const;
  // Requires: is_holder(transaction).
  Hold end_hold(const Request& transaction);
  // Returns the keys that the transaction has locked together with the request's key, or nullptr.
  KeyClaim* held_by(const Request& transaction) const;
  bool is_holder(const Request& transaction) const { return held_by(transaction) != nullptr; }
  bool holds_any() const { return !holds_.empty(); }
  // Returns whether the request's transaction has locked any key of the partition.
  bool holds_any_for(const Request& request) const;
  bool is_held(KeyView key) const { return holds_any() && claims.has(key, KeyClaim::State::held); }
  bool is_any_held(const KeyClaim& claim) const;
  // Returns whether a transaction has buffered or prepared writes that rely on the key's present rows.
  bool is_in_use(KeyView key) const;
  // Returns whether others may be waiting for a lock on the request's key, and the request does not.
  bool passes_hold(const Request& request) const;

  // Keeps writes away from the claim's keys while the update is pending.
  void keep_until_applied(std::unique_ptr<KeyClaim> claim, const Dot& update);
  // Lets the update of a draft go on delaying the expiry that the draft has delayed.
  void delay_expiry_until_applied(const KeyClaim& of_draft, const Dot& update);
  void forget_applied() {
    while (!pending_.empty() && !partition_.conditional.waits(pending_.front()->dot)) pending_.pop_front();
  }
  // Returns true if an update from another node must wait, because a transaction is using one of its keys.
  // All its keys are then kept free for a while, so that the update's retry can succeed.
  bool defers_arrival(const crdt::Delta& update);
  // Returns whether the update would erase a range with keys that a script or transaction is using.
  bool erases_locked_keys(const crdt::Delta& update) const;
  // Returns false if defers_arrival() would let an update of this key pass, and would change nothing.
  bool concerns_arrival(KeyView key) const;
  // Ends the locks that expire by `due`, appends their keys to `released`, and returns their senders.
  std::set<NodeNumber> expire(Instant due, std::vector<Key>& released);

  KeyClaims claims;
  MemberHolds members;
  Gatherings gatherings;

 private:
  uint64_t time_of_read(const Request* read) const;
  bool is_delaying(const KeyClaim& claim, uint64_t time_ms) const;
  bool hides_keys(const KeyClaim& claim, const Request* read) const;
  bool yields_to_listing(const Asker& asker) const;
  bool is_kept(const Asker& asker, const Key& key) const;
  bool is_blocked_by(const Asker& asker, const KeyClaim& other, KeyView key) const;
  bool must_not_begin(const Asker& asker, const Key& key) const;
  bool has_items_for_woken(const Key& key, bool deletes, EarlierWrites* batch) const;
  bool is_ours(const Actor& actor) const { return node_.region_of(actor.node) == node_.region; }

  const NodeState& node_;
  const Work& work_;
  Partition& partition_;
  std::map<Key, Hold> holds_;            // by the key of the holder's requests
  Instant holds_last_until_{INT64_MAX};  // No hold expires before this time.
  std::deque<std::unique_ptr<KeyClaim>> pending_;
  // Each of these keys is kept free until the given time, for the retry of a deferred update.
  std::map<Key, Instant> arrivals_;
};

}  // namespace atolldb::region
