#pragma once
// A coordinator's part in transactions across groups, from their records on (rule 108, "One commit across
// groups", in docs/internals/replication/commit.md; tests/model/commit_model.py). The class writes the
// records, keeps the keys of prepared updates locked, and serves Op::settle. It reports each record that is
// due to the node's Settler, which sends the requests that end the transaction. The records of a region that
// is gone are ended in the same way, but lock no keys (rule 117).
//
// Invariants:
// - While the coordinator is active, each stored or pending record of this region has an entry.
// - Exactly one update ever has a reserved dot: the prepared update, or the bare removal of its record.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "region/core/commit/write_path.h"
#include "region/core/replica/transaction_record.h"
#include "region/core/scheduler/feed_cuts.h"
#include "region/core/scheduler/key_waits.h"
#include "region/core/state/grant.h"
#include "region/request/request_commit.h"

namespace atolldb::region {

inline constexpr const char* kUpgradeIsUnknown =
    "this node does not know yet that the upgrade is complete; try again soon";

class CommitRecords {
 public:
  struct Undecided {
    Bytes transaction_id;
    PartitionId decider{};
    Duration waited;
  };

  // Admits an update of another region. Returns false if the update has to be offered again.
  using Admit = std::function<bool(BytesView update)>;

  CommitRecords(Term& term, KeyWaits& waits, Committer& committer, WritePath& writes, ReadPath& reads,
                FeedCuts& cuts)
      : term_(term), waits_(waits), committer_(committer), writes_(writes), reads_(reads), cuts_(cuts) {}

  bool empty() const { return entries_.empty(); }
  // Returns the prepared update that has waited longest for its decision.
  std::optional<Undecided> oldest_undecided() const;
  // Returns the records whose updates this partition has yet to merge.
  std::vector<FeedCuts::OpenPart> open_parts() const;

  // Finds the records that other coordinators have written. Call this after the election, after a sync,
  // and after a merge in steps.
  void load();
  // A conditional write of this key has been applied or superseded.
  void note_committed(KeyView key);
  void tick();
  // Applies or drops the prepared updates whose outcome has arrived during a merge, beginning with the
  // oldest. The Settler's repeated requests alone would end one record at a time, and might always miss the
  // same one.
  void settle_deferred();

  // Turns the update of a group's last request into the update that the step has to log. That is the record
  // of the prepared update, or the update together with the decision. The step gets this group's timestamp,
  // which the response to a prepare reports.
  Status add_record_to(std::optional<crdt::Delta>& update, KeyWaits::Waiter& last, CommitStep& step,
                       Response& response);
  crdt::Prerequisites prerequisites_of_decision(const CommitStep& step) const;
  // That update has been logged under `dot`. The record takes over the request's claim.
  void note_logged(KeyWaits::Waiter& last, CommitStep&& step, const Dot& dot, GrantList& grants);
  void settle(const Request& request, const ReplyTo& to, Instant deadline, const Admit& admit);

 private:
  struct OpenRecord {
    // This is nullptr for an inherited record that is still pending, and that locks its whole group.
    std::shared_ptr<const Settlement> settlement;
    std::shared_ptr<KeyClaim> claim;  // A decision has no claim, and neither has a record of another region.
    Dot reserved;
    Instant since, due;
    // These two are set only in the term that has prepared the update.
    std::optional<uint64_t> syncs = std::nullopt;  // This was Term::syncs at that time.
    std::vector<Grant> grants = {};
    std::optional<SettleAction> deferred = std::nullopt;  // This is `apply` or `abort`.
    Ending deferred_ending = {};
    // The transaction's timestamp is at least this one, which is zero if an earlier term has written the
    // record.
    crdt::Hlc stamp = {};
    bool is_pending_decision = false;
  };
  using Entries = std::map<Key, OpenRecord, KeyLess>;

  Result<Key> record_key_of(KeyView home, BytesView lock_name) const;
  Result<Bytes> encode_prepared(crdt::Delta& update, KeyView key, const TransactionRecord& record);
  bool is_changing(KeyView key) const;
  bool may_write() const;
  void lock(OpenRecord& entry, std::shared_ptr<KeyClaim> claim, const Dot& record_dot);
  void read_entry(KeyView key);
  void erase(KeyView key);
  void report_if_due(KeyView key);
  void fill_lost_reservations();
  bool may_end(const TransactionRecord& record) const;
  Response answer_to_inquiry(KeyView key);
  Status end_departed(KeyView key, const StoredRecord& stored, SettleAction action, const Admit& admit);
  Status enter_prepared(KeyView key, StoredRecord& stored, const Ending& ending,
                        std::span<PendingAnswer> answers);
  Status remove(KeyView key, const Dot& record_dot, size_t chunks, const Dot& dot,
                const crdt::Prerequisites& prerequisites = {});

  Term& term_;
  KeyWaits& waits_;
  Committer& committer_;
  WritePath& writes_;
  ReadPath& reads_;
  FeedCuts& cuts_;
  Entries entries_;
  uint64_t loaded_revision_ = 0;
  Instant next_look_{INT64_MIN};
  bool has_deferred_ = false;  // If this is false, no entry has a deferred action.
};

}  // namespace atolldb::region
