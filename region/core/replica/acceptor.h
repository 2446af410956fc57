#pragma once
// The follower's side of the replication protocol for one partition (docs/internals/replication.md): it
// promises, logs and acknowledges. The leader's side is coordinator.h. These are the requests and replies:
//
//   Prepare   Late..., Promise   The replica sends what the candidate lacks, and rejects lower epochs.
//   Append    Ack                The replica has logged the updates and synced its log.
//   Confirm   Stands             The replica has promised no higher epoch, and logged that this one serves.
//   Progress  (no reply)         The replica learns which updates are committed.
//   Raise     Raised             The replica has logged a timestamp that later updates will exceed.
//
// A request with an epoch below the promised epoch gets the reply Fenced, except that a Progress is ignored.
// HeldPartitions owns the acceptors. Inbox passes on only the messages that come from a replica of the
// partition and name a valid epoch.

#include <optional>

#include "region/core/formats/message.h"
#include "region/core/replica/missed_updates.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"
#include "region/core/state/outgoing.h"

namespace atolldb::region {

class Acceptor {
 public:
  Acceptor(Partition& partition, const storage::Store& store, Outgoing& out, MissedUpdates& missed,
           const Standing& standing, const std::set<PartitionId>& damaged)
      : partition_(partition),
        store_(store),
        out_(out),
        missed_(missed),
        standing_(standing),
        damaged_(damaged) {}

  // Rules 3 and 4: promises a candidate's epoch.
  void prepare(NodeNumber from, const Prepare& m);
  // Rule 6: logs and acknowledges updates, and promises their coordinator's epoch.
  // Returns the update if it is logged here and the sender's `process` has numbered it (rule 72).
  std::optional<NumberedUpdate> append(NodeNumber from, const Append& m, uint64_t process = 0);
  // Rule 9: returns whether no higher epoch is promised. Raises `after` to the promise's log position.
  bool confirm(NodeNumber from, const Epoch& epoch, storage::LogPosition& after);
  // Rule 12: logs that the epoch has begun to serve ("entered"), which must be durable before a read is
  // confirmed. Raises `after` to the log position of that record. Returns false if there is no room for it.
  bool log_entered(const Epoch& epoch, storage::LogPosition& after);
  // Rule 37: returns the promise to attach to a read that is forwarded to `coordinator` now, or Epoch{}.
  Epoch promise_for(NodeNumber coordinator, storage::LogPosition durable) const;
  // Rules 7 and 12: learns which updates are committed, and applies the conditional writes among them.
  void progress(NodeNumber from, const Progress& m);
  // Rule 72: does the same for a numbered update and the earlier updates of its actor.
  void commit(const StreamSource& source, const NumberedUpdate& update);
  // Rule 18: logs the timestamp of a watermark, and promises the epoch.
  void raise(NodeNumber from, const Raise& m);
  // Rule 110: works like raise(), but leaves the timestamp and the reply to the caller. Returns false if the
  // replica refuses.
  bool admit_raise(NodeNumber from, const Epoch& epoch);

  // -- Read repair (rule 34)

  // Returns whether the coordinator has reported committed updates that this replica lacks.
  bool is_behind() const { return !lacking_.empty() && !partition_.data().clock().covers(lacking_); }
  // Asks the coordinator to resend the committed updates that this replica lacks, unless they are arriving.
  void ask_for_lacking(Instant now);

  // -- Messages that the replica sends unasked

  // Acknowledges all of this replica's updates, after a sync or when the node becomes a voting member again.
  void acknowledge_all();
  // Reminds the coordinator of updates that stay uncommitted. It is called once a second.
  void look_for_uncommitted();

 private:
  bool refuse_if_outdated(NodeNumber from, const Epoch& epoch);
  std::optional<Dot> merge_plain(const Append& m, const Entry& entry);
  void acknowledge(NodeNumber to, const Epoch& epoch, crdt::DotSet&& dots);
  bool may_acknowledge() const;
  bool commit_next(const NumberedUpdate& update);
  void note_applied(size_t bytes);
  bool has_applied_through(const Dot& dot) const;
  void acknowledge(const StreamSource& to, NumberedUpdate& update, crdt::DotSet&& dots);
  std::optional<crdt::DotSet> learn_commits(const Epoch& epoch, const crdt::DotSet& committed, bool whole);
  crdt::DotSet carry_out(const Epoch& epoch, const crdt::DotSet& committed);
  void send_lacking(NodeNumber to, const crdt::DotSet& clock, storage::LogPosition after);
  void ask_what_is_committed();
  void offer_uncommitted();

  Partition& partition_;
  const storage::Store& store_;
  Outgoing& out_;
  MissedUpdates& missed_;
  const Standing& standing_;
  const std::set<PartitionId>& damaged_;  // Partitions with a corrupt row acknowledge nothing.
  size_t applied_bytes_ = 0;  // the size of the writes that were applied since a sync was last requested
  crdt::DotSet lacking_;
  Dot awaited_;  // the first update in `lacking_` when a read last checked
  Instant awaited_since_;
  bool has_skipped_ = false;  // An entry has been skipped by rule 48 since the last sync.
};

}  // namespace atolldb::region
