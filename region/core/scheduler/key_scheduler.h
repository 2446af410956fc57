#pragma once
// Runs the requests that wait in the queues of a partition's keys (rules 23, 24 and 49 of
// docs/internals/replication.md). KeyWaits says which request of a key is next, and whether it may run. A
// plain request then goes back to the coordinator. Batched writes (such as LPUSH), scripts and transactions
// run here, as a Batch, which buffers its writes in a private copy of its keys (a draft) and makes one
// update.
//
// Invariants:
// - A key has at most one draft that may write. A draft belongs to the first request of a queue or, between
//   the requests of a transaction, to the transaction's lock on its keys (its hold).
// - A draft never waits for a key. At a busy key, its request is undone, and waits for all keys that it has
// met.
// - A draft is dropped if a sync has been merged since the draft began. The expiry of its keys waits for it.
// - Scripts, paused transactions and large reads run only in the time slices (turns) that ScriptTurns gives
//   them. Other batches run as soon as their key is free.

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "region/core/commit/write_path.h"
#include "region/core/scheduler/commit_records.h"
#include "region/core/scheduler/key_waits.h"
#include "region/core/scheduler/snapshot_reads.h"

namespace atolldb::region {

inline constexpr const char* kOpenDraftsTooLarge =
    "the open transactions of this node are too large; try again soon";
inline constexpr const char* kDraftWasLost =
    "the command has lost its hold on one of its keys, and nothing was done to that key; try again";

class KeyScheduler {
 public:
  // `execute` is called for each plain request whose wait has ended.
  KeyScheduler(Term& term, Committer& committer, ReadPath& reads, WritePath& writes,
               KeyWaits::Execute execute);

  KeyWaits& waits() { return waits_; }
  const KeyWaits& waits() const { return waits_; }
  CommitRecords& records() { return records_; }
  const CommitRecords& records() const { return records_; }
  FeedCuts& cuts() { return cuts_; }
  bool is_idle() const {
    return waits_.empty() && !waits_.locks().holds_any() && snapshot_reads_.empty() && records_.empty() &&
           cuts_.empty();
  }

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
    bool is_vain_pop = false;           // A woken client has found its key empty.
    std::vector<Request> carried = {};  // The `value` of each is the encoded response for its receipt.
  };

  void run_due();
  void run_batch(const Key& key, bool has_turn);
  void end_dry_run(const Key& key, GroupDraft& draft);
  void fail_first(const Key& key, const Error& error);
  void start_again(const Key& key, KeyWaits::Waiter& first);
  void add_followers(const Key& key, KeyBatch& open, std::vector<Finished>& finished, uint64_t steps_left);
  Finished take_finished(const Key& key, KeyBatch& open, Batch::Ran&& ran);
  Result<Batch::Ran> run_follower(KeyBatch& open, KeyWaits::Waiter& waiter, uint64_t& steps_left);
  bool retry_vain_pop(KeyBatch& open, std::vector<Finished>& finished, uint64_t& steps_left);
  void submit(const Key& key, Batch& batch, std::span<Finished> finished);
  static void resume_removal(KeyWaits::Waiter& first, bool is_key_unchanged);
  void submit_portions(const Key& key, KeyWaits::Waiter& first);
  static void follow_portions(const KeyWaits::Waiter& waiter, crdt::Delta& update);
  static const char* why_hold_is_lost(const Request& request);
  Status check_holds(KeyWaits::Waiter& first);
  Status begin_or_resume(KeyWaits::Waiter& first);
  bool has_read_uncommitted(const KeyWaits::Waiter& waiter) const;
  crdt::Hlc last_change_seen_by(const KeyWaits::Waiter& waiter) const;
  void keep_read_keys(std::span<const Finished> all, const Dot& update);
  void line_up(KeyBatch& open);
  bool wait_in_line(const Key& key, KeyBatch& open);
  void give_up_memory(const Key& key, KeyWaits::Waiter& first);
  bool try_grow(const std::shared_ptr<KeyBatch>& open);
  Result<Batch::Ran> run_request(KeyBatch& open, KeyWaits::Waiter& waiter, uint64_t& steps_left);
  bool may_follow(std::span<const Finished> earlier, const KeyWaits::Waiter& next, KeyBatch& open,
                  bool mixes) const;
  void pause(const Key& key, KeyWaits::Waiter& first);
  bool takes_only_removals() const;
  void grant_lock(Finished& part, const KeyBatch& open);
  void submit_with_record(Finished& last, CommitStep&& step, std::optional<crdt::Delta>&& update,
                          GrantList& grants);
  std::vector<Request> take_carried(CommitStep& step) const;
  bool is_late(const Finished& one) const;
  void keep_open(Finished&& part, const std::shared_ptr<KeyBatch>& open);
  void finish(std::span<Finished> all, std::optional<crdt::Delta>&& update, GrantList* grants = nullptr,
              const crdt::Prerequisites& prerequisites = {});
  void forget_committed_parts();
  void read_snapshot(const Key& key);

  Term& term_;
  ReadPath& reads_;
  WritePath& writes_;
  const KeyWaits::Execute execute_;
  KeyWaits waits_;
  FeedCuts cuts_;
  CommitRecords records_;
  SnapshotReads snapshot_reads_;
  // The last part of a split transaction unlocks its key, but reaches the rows only when it is committed. No
  // snapshot of the key may begin until then, so the dots of such parts are kept here.
  std::map<Key, Dot> later_parts_;
};

}  // namespace atolldb::region
