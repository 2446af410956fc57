#pragma once
// A Batch at its coordinator: the state that is needed to resume the batch after a pause, and the gate
// through which its requests take further keys (docs/internals/replication.md, rules 23 and 49).

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "region/core/quorum/term.h"
#include "region/core/scheduler/batch.h"
#include "region/core/scheduler/key_waits.h"

namespace atolldb::region {

inline bool runs_under_locks(const Request& transaction) {
  return transaction.passes_holds || stays_open(transaction) ||
         has_flag(transaction, TransactionFlag::continues);
}

struct KeyBatch final : private GroupDraft::Gate, private KeyLocks::EarlierWrites {
  // Between sites, a busy key gets only a few updates a second, so each may hold this many times more.
  static constexpr size_t kDistantWidth = 4;

  KeyBatch(Term& term, KeyWaits& waits, const Request& first, const KeyDraft::Setting& setting);
  ~KeyBatch() { node_bytes_ -= bytes_; }
  KeyBatch(const KeyBatch&) = delete;
  KeyBatch& operator=(const KeyBatch&) = delete;

  // Runs or resumes the first request of a queue.
  Result<Batch::Ran> run(KeyWaits::Waiter& waiter, uint64_t seed, uint64_t& steps_left);
  // A request of the batch has changed the key.
  void note_change(KeyView key) {
    if (term_.work.awaited.concerns(key)) changed_.emplace(key);
  }
  // Counts one request of an unfinished transaction. Returns false if the requests of all unfinished
  // transactions on this node are too large.
  bool add_part(const Request& part);
  // Counts the memory that a transaction keeps after its turn. Returns false if the batch has to be dropped.
  bool try_keep_memory(const Request& transaction);
  // Makes the expiry of the keys that have been used so far wait for the batch, which pauses or stays open.
  void delay_expiry(KeyWaits::Waiter& first);
  // Returns whether the batch belongs to the one transaction of this node whose large drafts may grow.
  bool is_growing() const {
    const std::shared_ptr<const KeyBatch> growing = term_.work.large_draft.lock();
    return growing && (growing.get() == this || (!name.empty() && growing->name == name));
  }
  // A sync may have changed any key. A large removal begins again if its key has expired, since it can last
  // long.
  bool is_outdated(const KeyWaits::Waiter& first) const {
    return syncs_ != term_.syncs ||
           (first.removal && first.claim && term_.next_stamp().wall_ms() >= first.claim->expires_ms);
  }

  Batch batch;
  const Bytes name;         // This name identifies the transaction across its requests and keys.
  bool has_paused = false;  // The batch has paused or stayed open, so its timestamp is old.
  // Counts the earlier requests whose commands have run in this batch. If there are any, it cannot restart.
  uint32_t parts = 0;
  // The present request has a place in the line of long scripts once it has paused inside a script.
  std::unique_ptr<ScriptTurns::Place> place;
  std::shared_ptr<DraftLine::Place> memory;  // This is nullptr while the batch is small.
  size_t vain_pops = 0;  // So many pops of woken clients have found nothing, and may try again.

 private:
  bool has_torn_expiry(const KeyWaits::Waiter& waiter);
  bool take(KeyView key) override;
  std::optional<Response> take_and_list(const Request& keys) override;
  crdt::Replica& stored() override { return term_.partition.data(); }
  bool admit(const Request& operation) override;
  void note_in_bundle(const Request& operation);
  void begin_bundle_step() override;
  bool has_changed(const Key& key) const override { return changed_.contains(key); }
  crdt::Type type_of(const Key& key) override;
  bool has_overtaken_blocked() const override { return has_overtaken_blocked_; }

  Term& term_;
  KeyWaits& waits_;
  KeyWaits::Waiter* running_ = nullptr;
  const uint64_t syncs_;  // This was Term::syncs when the batch began.
  size_t& node_bytes_;
  size_t bytes_ = 0;
  bool runs_bundle_ = false, has_overtaken_blocked_ = false;
  // These hold only keys on which clients block.
  std::set<Key, KeyLess> changed_;      // by the requests that have ended
  std::set<Key, KeyLess> fed_sources_;  // The running bundle has pushed to these sources of blocked moves.
  std::set<Key, KeyLess> pushed_;       // The running bundle may have added items to these keys.
  std::map<Key, crdt::Type> types_before_;  // The running request has found these types at its first use.
};

// Finds the queues whose first requests share a key with a batch. Those requests would have to wait for the
// batch's commit, so they should join the batch.
class Neighbours {
 public:
  explicit Neighbours(const KeyWaits& waits) : waits_(waits) {}

  // Requires: the request has joined the batch, and has left its queue.
  void add_those_of(const KeyWaits::Waiter& joined);
  std::optional<Key> take_oldest();

 private:
  void add_queue(const Key& key);
  void add_claimants(const Key& key);

  const KeyWaits& waits_;
  std::set<std::pair<uint64_t, Key>> by_ticket_;
  std::set<Key> visited_;  // The claimants of these keys have been added.
};

}  // namespace atolldb::region
