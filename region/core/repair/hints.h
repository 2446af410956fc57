#pragma once
// Hinted handoff (Dynamo, SOSP 2007, section 4.6; docs/internals/replication.md, rule 36). As a stand-in, a
// node keeps the deltas of sloppy writes whose replicas are away. A replica that leaves the ring keeps its
// uncommitted weak writes in the same way. Once a second, the node asks the partition's coordinator which
// hints it lacks, and sends those. A hint is dropped only when its update is committed. Owned by Node.

#include <map>
#include <optional>

#include "region/core/coordinator/coordinators.h"
#include "region/core/repair/hint_store.h"
#include "region/core/repair/weak_copies.h"

namespace atolldb::region {

class Hints {
 public:
  Hints(const NodeState& node, Work& work, Journal& journal, Coordinators& coordinators)
      : node_(node),
        work_(work),
        journal_(journal),
        coordinators_(coordinators),
        store_(node, journal),
        copies_(node, journal.store) {}

  void load() {
    store_.load();
    copies_.load();
  }
  const HintStore& store() const { return store_; }

  // -- as a stand-in
  void on_hint(NodeNumber from, const Hint& m);
  void on_handed_off(NodeNumber from, const HandedOff& m);
  void tick();

  // -- as the node of a coordinator
  void on_handoff(NodeNumber from, const Handoff& m);

  // -- as a replica with weak writes
  // Sets Work::weak_writes_fill_log, and copies writes ahead of the checkpoint. It is called once a second.
  void watch_weak_writes(const Partitions& partitions);
  // Returns the meta entries that the checkpoint which now begins must store.
  WeakCopies::Changes copy_weak_writes(const Partitions& partitions);

  // -- as a replica that is about to erase its copy of the partition
  // Turns this node's uncommitted updates into hints, if there are weak writes among them. False: the work is
  // not complete, and the partition has to stay until a later call.
  bool keep_weak_writes(const Partition& partition);

 private:
  struct Delivery {
    Instant next_question{INT64_MIN};
    NodeNumber coordinator{};
    crdt::DotSet to_send;
  };

  bool is_partition(PartitionId partition) const;
  void send(NodeNumber to, const Handoff& m);
  void ask(PartitionId partition, Delivery& delivery);
  size_t send_some(PartitionId partition, Delivery& delivery);
  bool keep_leaving(const Partition& partition, const DeltaRecord& record, crdt::DotSet& coming);
  void note_dropped(PartitionId partition, uint64_t writes);

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  Coordinators& coordinators_;
  HintStore store_;
  WeakCopies copies_;
  std::map<PartitionId, Delivery> deliveries_;
  std::optional<uint64_t> all_committed_at_;  // the log's end when no weak write had been waiting
};

}  // namespace atolldb::region
