#pragma once
// Finds out when this region has committed the prerequisites of an update from another region (rule 117 of
// docs/internals/replication.md; tests/model/moved_data_model.py).
//
//   coordinator of p in B               coordinator of q in B      coordinator of q in A, the origin
//   AskCommitted(q, dots)     ------>   waits for one of the dots
//                             <------   Committed(q, A's updates)
//   AskCommitted(q, dots)     ----------------------------------->  after a long wait
//                             <-----------------------------------  Committed(q, the dots that A has lost)
//
// A prerequisite was committed in its region before the update that names it was made, so the waits form no
// cycle. An answer is true whichever coordinator sends it, and questions are repeated, so no state here has
// to survive a failover.

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "crdt/deltas/prerequisites.h"
#include "wan/core/message.h"
#include "wan/core/port.h"

namespace atolldb::wan {

class AwaitedUpdates {
 public:
  // This names a partition, and the region that has made the updates.
  using Stream = std::pair<PartitionId, RegionId>;

  explicit AwaitedUpdates(Port& port) : port_(port) {}

  // Returns whether an update of `stream` need not wait for these prerequisites. Otherwise asks for them.
  bool try_meet(const Stream& stream, const crdt::Prerequisites& prerequisites);
  // Returns whether one of these met prerequisites may lack its data, because a sync has brought it.
  bool is_any_unordered(const Stream& stream, const crdt::Prerequisites& prerequisites) const;
  // These return the streams that may have an update whose wait has ended.
  std::set<Stream> handle_committed(const Stream& stream);
  std::set<Stream> handle_answer(NodeNumber from, const Committed& answer);
  void handle_question(Instant now, NodeNumber from, const AskCommitted& question);
  void handle_tick(Instant now);

 private:
  struct Awaited {
    crdt::DotSet met;             // These updates are committed here, or their region has lost them.
    crdt::DotSet asked, overdue;  // `overdue` has the updates that were open in the previous period, too.
    crdt::DotSet unordered;
    std::set<Stream> waiting;
    NodeNumber coordinator{};  // This node has given the last answer.
    uint32_t idle_periods = 0;
  };
  struct Owed {
    crdt::DotSet dots;
    Instant until;
  };

  void ask(const Stream& stream, RegionId region, NodeNumber coordinator, const crdt::DotSet& dots);
  void answer(NodeNumber to, const Stream& stream, crdt::DotSet dots);
  crdt::DotSet committed_of(const Stream& stream) const;

  Port& port_;
  std::map<Stream, Awaited> awaited_;
  std::map<Stream, std::map<NodeNumber, Owed>> owed_;
  Instant next_period_;
  uint32_t periods_ = 0;
};

}  // namespace atolldb::wan
