#pragma once
// Runs the requests that wait in the queues of a partition's keys (rules 23 and 24 of
// docs/internals/replication.md). KeyWaits says which request of a key is next, and whether it may run. A
// plain request then goes back to the coordinator. Batched writes (such as LPUSH), scripts and transactions
// run here, as a Batch, which buffers its writes in a private copy of the key (a draft) and makes one update.
//
// Invariants:
// - A key has at most one draft. The draft belongs to the first request of the key's queue or, between the
//   requests of a transaction, to the transaction's lock on the key (its hold).
// - A draft is dropped if a sync has been merged, or if its key has expired, since the draft began.
// - Scripts, paused transactions and large reads run only in the time slices (turns) that ScriptTurns gives
//   them. Other batches run as soon as their key is free.

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "region/core/coordinator/key_waits.h"
#include "region/core/coordinator/snapshot_reads.h"
#include "region/core/coordinator/write_path.h"

namespace atolldb::region {

class KeyScheduler {
 public:
  // `execute` is called for each plain request whose wait has ended.
  KeyScheduler(Term& term, ReadPath& reads, WritePath& writes, KeyWaits::Execute execute);

  KeyWaits& waits() { return waits_; }
  const KeyWaits& waits() const { return waits_; }
  bool is_idle() const { return waits_.empty() && !waits_.holds_any() && snapshot_reads_.empty(); }

  // Returns false for a plain request that need not wait. Any other request is queued, run or refused here.
  bool take(const Request& request, const ReplyTo& to, Instant deadline);
  // Runs the requests that need not wait any longer.
  void run_ready();
  // Works like run_ready(), but checks the queues only if a key has been unblocked since the last run.
  void run_released();
  void take_turn(const ScriptTurns::Turn& turn);
  // Rejects the waiting requests that time out by `due`.
  void expire(Errc code, const char* why, Instant due);

 private:
  struct Finished {
    KeyWaits::Waiter waiter;
    Response response;
    bool wrote = false;
  };

  void run_due();
  void run_batch(const Key& key, bool has_turn);
  Status begin_or_resume(KeyWaits::Waiter& first);
  bool is_growing(const KeyBatch& open) const;
  void line_up(KeyBatch& open);
  bool wait_in_line(const Key& key, KeyBatch& open);
  bool try_grow(const std::shared_ptr<KeyBatch>& open);
  Result<Batch::Ran> run_request(Batch& batch, const Request& request, uint64_t& steps_left);
  bool may_follow(const Request& last, const KeyWaits::Waiter& next, Batch& batch) const;
  void pause(const Key& key, KeyBatch& open);
  void keep_open(Finished&& part, const std::shared_ptr<KeyBatch>& open);
  void finish(std::span<Finished> all, std::optional<crdt::Delta>&& update, bool has_changes = true);
  void forget_committed_parts();
  void read_snapshot(const Key& key);

  Term& term_;
  ReadPath& reads_;
  WritePath& writes_;
  const KeyWaits::Execute execute_;
  KeyWaits waits_;
  SnapshotReads snapshot_reads_;
  // The last part of a split transaction unlocks its key, but reaches the rows only when it is committed. No
  // snapshot of the key may begin until then, so the dots of such parts are kept here.
  std::map<Key, Dot> later_parts_;
};

}  // namespace atolldb::region
