#pragma once
// The replies to writes that do not wait for a commit (docs/internals/replication.md, rules 35 and 36). Each
// reply waits until this node's log is synced. The reply to a sloppy write also waits until enough stand-ins
// keep a hint of the write. The writes stay valid even if their coordinator is deposed, so the replies belong
// to the node and outlive the coordinator. The class Coordinators owns this object.

#include <deque>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/deltas/delta.h"
#include "region/core/state/node_state.h"
#include "topology/ring.h"

namespace atolldb::region {

// Returns whether the update may be delivered arbitrarily late, as a hint is. An increment may not (but see
// rule 41): its retry may have been counted meanwhile, and its running total may bring back a deleted sum.
bool may_enter_any_time(const crdt::Delta& delta);

class WeakAnswers {
 public:
  struct Answer {
    ReplyTo to;
    Response response;
    Instant deadline;
    storage::LogPosition after = {};  // The reply leaves when the log is synced up to here.
  };

  WeakAnswers(const NodeState& node, Work& work) : node_(node), work_(work) {}

  // Sends the reply once everything that the log contains now is synced.
  void add(Answer&& answer);
  // Sends the update to stand-ins, and replies when `copies` disks have it, including this node's disk.
  void add_hinted(Answer&& answer, PartitionId partition, const Dot& dot, Bytes&& delta, uint32_t copies);

  // Returns why a sloppy write cannot begin now, or nullptr.
  const char* why_no_hints(PartitionId partition, uint32_t copies);
  // Returns whether stand-ins have acknowledged a hint of this update.
  bool is_hinted(PartitionId partition, const Dot& dot) const;
  void forget_committed(PartitionId partition, const crdt::DotSet& committed) {
    kept_[partition].subtract(committed);
  }

  void on_hint_kept(NodeNumber from, const HintKept& m);
  // Sends the replies whose writes are synced.
  void serve();
  // Asks further stand-ins, and replies *unknown* to the writes that have timed out.
  void tick();

 private:
  struct Hinted {
    Answer answer;
    Bytes delta;
    uint32_t copies = 0;
    std::vector<NodeNumber> asked = {}, keeping = {};
    Instant asked_at = {};
  };
  using Name = std::pair<PartitionId, Dot>;
  using AllHinted = std::map<Name, Hinted>;

  std::vector<NodeNumber> find_stand_ins(PartitionId partition);
  void ask(const Name& name, Hinted& hinted);
  Answer take(AllHinted::iterator at);
  void give_up(const Answer& answer, const char* why);

  const NodeState& node_;
  Work& work_;
  std::deque<Answer> syncing_;  // in the order of the log
  AllHinted hinted_;
  size_t hinted_bytes_ = 0;
  std::map<PartitionId, crdt::DotSet> kept_;  // this process's updates that stand-ins have acknowledged
  std::map<NodeNumber, Instant> full_until_;  // until when to skip each stand-in that has refused a hint
  // This ring has longer preference lists. The nodes that follow a partition's replicas are its stand-ins.
  std::optional<topology::Ring> longer_ring_;
  uint64_t ring_version_ = 0;
};

}  // namespace atolldb::region
