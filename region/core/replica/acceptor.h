#pragma once
// A replica of one partition as its coordinator meets it (docs/internals/replication.md): what it promises,
// logs and acknowledges. The other half is coordinator.h; each answers the other like this:
//
//   Prepare   Late..., Promise   here is what you lack; nobody of a lower epoch is obeyed any more
//   Append    Ack                the updates are in this log, and it is synced
//   Confirm   Stands             no higher epoch has been promised here, and this one is logged as entered
//   Progress  -                  what W logs have is committed, and takes effect here too
//   Raise     Raised             what enters later has a higher stamp
//
// A coordinator below the promised epoch is told Fenced instead, except for Progress, which it sends unasked.
// Owned by HeldPartitions; Inbox hands on what counts: from a replica of the partition, under an epoch that
// can have come about.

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

  // Rules 3 and 4: somebody wants to coordinate.
  void prepare(NodeNumber from, const Prepare& m);
  // Rule 6: updates, which also promise their coordinator's epoch.
  void append(NodeNumber from, const Append& m);
  // Rule 9. True: the epoch stands, once the log is synced up to `after`, which is raised for that.
  bool confirm(NodeNumber from, const Epoch& epoch, storage::LogPosition& after);
  // Rule 12: a confirmation for reads also needs the log to say that the epoch has entered. Raises `after`
  // to that record. Returns false if there is no room for the record.
  bool log_entered(const Epoch& epoch, storage::LogPosition& after);
  // Rule 37: the epoch that a read which is forwarded to `coordinator` now may confirm, or none.
  Epoch promise_for(NodeNumber coordinator, storage::LogPosition durable) const;
  // Rules 7 and 12: what is committed.
  void progress(NodeNumber from, const Progress& m);
  // Rule 18: promises the epoch, too.
  void raise(NodeNumber from, const Raise& m);

  // -- read repair (rule 34)

  // Whether the coordinator has reported committed updates that this replica lacks.
  bool is_behind() const { return !lacking_.empty() && !partition_.data().clock().covers(lacking_); }
  // Asks the coordinator to send them again, unless they are arriving.
  void ask_for_lacking(Instant now);

  // -- without being asked

  // Tells the coordinator all that the log has: it may have counted on something else.
  void acknowledge_all();
  // Once a second.
  void look_for_uncommitted();

 private:
  bool refuse_if_outdated(NodeNumber from, const Epoch& epoch);
  std::optional<Dot> merge_plain(const Append& m, const Entry& entry);
  void acknowledge(NodeNumber to, const Epoch& epoch, crdt::DotSet&& dots);
  void carry_out(NodeNumber from, const Progress& m);
  void send_lacking(NodeNumber to, const crdt::DotSet& clock, storage::LogPosition after);
  void ask_what_is_committed();
  void offer_uncommitted();

  Partition& partition_;
  const storage::Store& store_;
  Outgoing& out_;
  MissedUpdates& missed_;
  const Standing& standing_;
  const std::set<PartitionId>& damaged_;  // partitions with a damaged row, which say nothing
  crdt::DotSet lacking_;
  Dot awaited_;  // the first of them, as a read has found it
  Instant awaited_since_;
};

}  // namespace atolldb::region
