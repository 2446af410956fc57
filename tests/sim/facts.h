#pragma once
// What really happened in a simulated cluster, taken from what its nodes commit to their stores: every
// update with what its coordinator had, where it is durable, and what each disk holds. Checkers judge by
// this and by the clients' histories, never by what a node says of itself.
//
// A node *has* a dot once it has committed the dot's delta, or the last rows of an exchange with a node that
// had it. That is this file's own account; the clocks in the messages play no part in it.
//
// Several guarded writes may share one delta (rule 46). The facts then have an Update for each write, and all
// of these have the same dot. Their values and amounts come from the requests, so the checkers require that
// the delta has the effect of its writes, one after the other.

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/int128.h"
#include "crdt/base/time.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "crdt/deltas/delta.h"
#include "region/core/formats/record.h"
#include "region/request/request.h"
#include "storage/interface/store.h"
#include "tests/sim/probes.h"
#include "topology/topology.h"

namespace atolldb::sim {

// `journal`: it forgets records of lost values or gives a deadline, and touches no value. `superseded`: a
// conditional write that turned out not to have happened, or an update that a filler has replaced (rule 36).
enum class UpdateKind : uint8_t { set, del, add, sadd, srem, journal, superseded };

struct Update {
  uint32_t index = 0;  // in the order of issue: whoever saw an update has a higher one
  Dot dot;
  uint32_t followers = 0;  // So many of the next updates are later writes of the same delta.
  PartitionId partition{};
  Bytes key;
  UpdateKind kind{};
  region::Condition condition = region::Condition::none;  // of a set, where a verdict tells
  bool conditional = false;                               // it has a verdict
  bool weak_add = false;  // It is an increment with W = 1, which may be handed off in another form (rule 41).
  bool guarded = false;   // It has receipts, so its request is repeated unless it holds (rule 46).
  bool decided = false;   // its verdict was carried out somewhere
  Bytes value;            // of a set
  crdt::Hlc stamp;        // of a set
  std::vector<Bytes> elements;     // of a sadd
  std::vector<crdt::RowId> rows;   // of sadd and srem: the elements' rows
  uint64_t started = 0;            // of an add: the counter its running total started at
  Int128 total = 0;                // of an add: the running total with it
  std::optional<int64_t> amount;   // of an add in a batch, whose `total` is that of the whole batch
  uint64_t follows = 0;            // of an add: the counter of the add before it in its total; 0: none
  std::optional<Dot> brings_back;  // of an add: the last one of a lost total that is back
  crdt::DotSet seen;               // what its coordinator had, of set, del, sadd and srem
  std::map<crdt::RowName, crdt::DotSet> seen_ahead;  // and of single rows beyond that
  Bytes request_id;
  crdt::Hlc entered_with;  // the stamp of its log entry
  Instant issued;
  Epoch epoch;                       // under which it was issued
  uint32_t machine = 0, region = 0;  // of its coordinator
  uint64_t digest = 0;               // of its delta's bytes
  int32_t op = -1;                   // of the history, once it is known
  std::vector<Instant> entered;      // by region: when a node there first held something of it
  // Of a conditional write: when each node first had it, and when its verdict was first carried out.
  std::map<NodeNumber, Instant> known_at;
  Instant decided_at;
  std::vector<uint32_t> held;                   // machines of its own region in whose synced log it has been
  std::map<uint32_t, Instant> held_since = {};  // for each of those machines

  // Whether it is a conditional write that was carried out and took effect.
  bool holds() const { return conditional && decided && kind != UpdateKind::superseded; }
  bool saw(const crdt::RowName& row, const Update& other) const {
    if (other.dot == dot) return other.index < index;
    if (seen.contains(other.dot)) return true;
    const auto ahead = seen_ahead.find(row);
    return ahead != seen_ahead.end() && ahead->second.contains(other.dot);
  }
  bool touches(const crdt::RowId& row) const {
    for (const crdt::RowId& mine : rows)
      if (mine == row) return true;
    return false;
  }
};

// The `request_id` of a guarded update is cut after its first id, which leaves out the reply.
inline constexpr size_t kReceiptIdBytes = 17;
Bytes receipt_id_of(const region::Request& guarded);

// A complete exchange that is being received: chunks lie aside until all are there, and are then merged. The
// clock counts with the last of the rows; the deltas behind them can wait for room.
struct PullFacts {
  crdt::DotSet clock;  // as its first chunk claimed
  uint32_t staged = 0, applied = 0;
  uint32_t rows = 0;  // chunks that hold rows, once all of those are here
  bool complete = false;
  std::vector<Bytes> cursors = {};           // The chunks that hold rows begin at these cursors.
  bool open() const { return applied > 0; }  // some chunks are merged, and others are not yet
};
using Pulls = std::map<PartitionId, PullFacts>;

// Of one disk, and copied with it: what a process that starts on it can know.
struct DiskFacts {
  std::vector<crdt::DotSet> base;  // by partition, as of the last checkpoint
  std::vector<crdt::DotSet> frozen;
  std::optional<storage::LogPosition> frozen_at;  // a checkpoint began here
  Pulls base_pulls, frozen_pulls;
};

class Facts {
 public:
  Facts(const topology::Topology& topology, std::vector<uint32_t> region_of, Probes& probes);

  // -- from the observed stores
  // A process starts on a disk whose last complete checkpoint began at the position `checkpoint`.
  void begin(uint32_t machine, DiskFacts& disk, storage::LogPosition checkpoint);
  void recovered(uint32_t machine, storage::LogPosition at, BytesView record);
  void recovery_ended(uint32_t machine);
  void committed(Instant now, uint32_t machine, storage::LogPosition at, BytesView record);
  void durable(uint32_t machine, storage::LogPosition below);
  void checkpoint_began(uint32_t machine, storage::LogPosition at);
  void checkpoint_done(uint32_t machine);
  // Another disk is under this machine, or none.
  void forget(uint32_t machine);

  // A coordinator is about to commit the delta, which it has made of these writes.
  void note_batch(BytesView delta, const std::vector<const region::Request*>& writes);
  // The machine's disk is lost, or its node is removed from the cluster.
  void note_gone(Instant now, uint32_t machine) { gone_[machine] = now; }
  // The machine has a damaged row, and will empty that row's partition when it finds the damage (rule 16).
  void note_damaged(uint32_t machine) { damaged_.insert(machine); }
  // The machine's rows of the partition may differ from what its updates imply.
  void note_deviation(uint32_t machine, PartitionId partition) {
    deviating_.emplace(topology_.nodes[machine % topology_.nodes.size()].number, partition);
  }

  // This observer sees each delta when it is first logged, with the first write of that delta.
  std::function<void(const Update&, const crdt::Delta&)> on_update;

  // -- for the world and the checkers
  // Returns the last write of the key under this dot that has put something into the row, or nullptr.
  const Update* find_writer(const Bytes& key, const crdt::RowName& row, const Dot& dot) const;
  // These return the first write under the dot, or nullptr.
  const Update* find(PartitionId partition, const Dot& dot) const;
  Update* find(PartitionId partition, const Dot& dot);
  std::deque<Update>& updates() { return updates_; }
  const std::deque<Update>& updates() const { return updates_; }
  // In the order of issue.
  const std::vector<uint32_t>& of_key(const Bytes& key) const;
  const crdt::DotSet& had(uint32_t machine, PartitionId partition) const {
    return machines_[machine].had[raw(partition)];
  }
  const crdt::DotSet& synced(uint32_t machine, PartitionId partition) const {
    return machines_[machine].synced[raw(partition)];
  }
  // Replaces the floors of a version vector by the updates that folds have named beneath them (rule 38).
  crdt::DotSet without_fillers(PartitionId partition, const crdt::DotSet& clock);
  // Returns the updates that any machine of the region has received as rows of a sync, without their deltas.
  const crdt::DotSet& brought_by_syncs(uint32_t region, PartitionId partition) {
    return brought_[{region, partition}];
  }
  // Returns whether the replica has had a reason to change rows without an update (rule 59). A fault may have
  // damaged its rows, or writes may have overtaken the scan of a sync that it received. The rows of a sync
  // that was abandoned during its merge can also spread to the partition's other replicas.
  bool may_have_repaired(NodeNumber node, PartitionId partition) const {
    return deviating_.contains({node, partition}) || partly_merged_.contains(partition);
  }
  // How often a partition there began again because of a damaged row.
  uint64_t resets(uint32_t machine) const { return machines_[machine].resets; }
  // Rows of a partition there may be ahead of its clock: an exchange is being merged.
  bool ahead(uint32_t machine, PartitionId partition) const;
  // Machines of a region whose synced logs and checkpoints have it.
  uint32_t holders(const Update& update) const;
  // Whether as many of its holders are gone since it was issued, its first holder among them.
  bool has_lost(const Update& update, uint32_t copies) const;
  // Whether any machine of the update's region has lost its disk or left since the update was issued.
  bool has_lost_machine_since(const Update& update) const;
  // The highest epoch for which the node had stood in the partition before that time.
  Epoch own_epoch(NodeNumber node, PartitionId partition, Instant before) const;
  // Whether a later coordinator of the update's region has begun to work without it (rule 11).
  bool is_late(const Update& update) const;
  // A dot that came with two different deltas (G12).
  const std::optional<std::string>& dot_issued_twice() const { return twice_; }

 private:
  using Name = std::pair<PartitionId, Dot>;  // counters run per actor and partition
  struct NameHash {
    size_t operator()(const Name& name) const {
      const Actor& actor = name.second.actor;
      const uint64_t h = (uint64_t{raw(actor.node)} << 48 ^ uint64_t{raw(name.first)} << 32 ^ actor.random) *
                         0x9e3779b97f4a7c15ULL;
      return static_cast<size_t>((h ^ name.second.counter) * 0xbf58476d1ce4e5b9ULL);
    }
  };
  struct Pending {  // committed, not synced
    storage::LogPosition at;
    PartitionId partition{};
    Dot dot;
    std::optional<crdt::DotSet> joined;  // by an exchange, instead of the dot
    bool cleared = false;                // the partition began again
    bool hint = false;                   // the machine only keeps the update for others
  };
  struct Machine {
    std::vector<crdt::DotSet> had, synced;
    std::deque<Pending> pending;
    Pulls pulls;
    std::map<Name, bool> superseded;         // the newest verdicts of conditional writes that it has logged
    std::map<PartitionId, Epoch> takeovers;  // its own epochs under which nothing has entered yet
    DiskFacts* disk = nullptr;
    uint64_t resets = 0;
  };

  struct Term {
    Epoch epoch;
    crdt::DotSet had;  // by its coordinator, when the first update entered
  };

  // Returns the update and the later writes of its delta.
  std::vector<std::reference_wrapper<Update>> with_followers(uint32_t index) {
    return {updates_.begin() + index, updates_.begin() + index + updates_[index].followers + 1};
  }
  void begin_term(uint32_t machine, PartitionId partition, const Epoch& epoch);
  uint32_t note(Instant now, uint32_t machine, const region::DeltaRecord& record, bool fresh);
  void apply(Instant now, uint32_t machine, storage::LogPosition at, BytesView record, bool fresh);
  void note_known(Update& update, uint32_t machine) const;
  void note_held(Update& update, uint32_t machine);
  void note_hint(uint32_t machine, storage::LogPosition at, const region::HintRecord& hint);
  void note_verdict(uint32_t machine, const region::DeltaRecord& record, uint32_t index);
  void decide(uint32_t index, bool superseded);
  void applied(Instant now, uint32_t machine, storage::LogPosition at, PartitionId partition, bool fresh);

  const topology::Topology& topology_;
  std::vector<uint32_t> region_of_;
  Probes& probes_;
  std::deque<Update> updates_;
  std::unordered_map<Name, uint32_t, NameHash> by_dot_;
  std::unordered_map<uint64_t, uint32_t> by_digest_;
  std::unordered_map<uint64_t, uint32_t> by_outcome_;  // of what is left of superseded ones
  std::unordered_map<uint64_t, uint32_t> by_filler_;
  std::map<PartitionId, crdt::DotSet> folded_;  // the updates that folds have named
  std::map<uint32_t, Instant> gone_;            // by machine: the last time
  std::set<uint32_t> damaged_;
  // This is the last time at which a damaged machine has emptied a partition.
  std::map<std::pair<uint32_t, PartitionId>, Instant> emptied_;
  std::unordered_map<Bytes, std::vector<uint32_t>> by_key_;
  std::vector<std::vector<uint32_t>> of_partition_;  // in the order of issue
  std::vector<Machine> machines_;
  std::map<std::pair<uint32_t, PartitionId>, std::vector<Term>> terms_;  // by region and partition
  std::map<std::pair<NodeNumber, PartitionId>, std::map<Instant, Epoch>> candidacies_;
  std::map<std::pair<uint32_t, PartitionId>, crdt::DotSet> brought_;
  std::set<std::pair<NodeNumber, PartitionId>> deviating_;
  std::set<PartitionId> partly_merged_;
  Bytes batch_delta_;  // These two are the arguments of the latest note_batch().
  std::vector<region::Request> batch_writes_;
  Instant last_commit_;
  std::optional<std::string> twice_;
};

}  // namespace atolldb::sim
