#pragma once
// Recovers a node's state from its disk at startup, and writes that state into checkpoints.

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "region/core/formats/record.h"
#include "region/core/repair/exchange.h"
#include "region/core/repair/memory.h"
#include "region/core/replica/held_partitions.h"
#include "region/core/replica/outbox_index.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class NodeDisk {
 public:
  NodeDisk(const NodeState& node, OwnStart& own, Compatibility& forms, Work& work, Journal& journal,
           HeldRows& held, Peers& peers, HeldPartitions& partitions, Exchanges& exchanges, Memory& memory)
      : node_(node),
        own_(own),
        compatibility_(forms),
        work_(work),
        journal_(journal),
        held_(held),
        peers_(peers),
        partitions_(partitions),
        exchanges_(exchanges),
        memory_(memory),
        outbox_index_(journal.store) {}

  Status recover();

  // Returns whether checkpoints wait until the followers have received a huge update.
  bool awaits_huge_update() const;
  bool is_checkpoint_due() const;
  // Begins the due checkpoint, which also stores `meta`. Returns false if the store has failed.
  bool checkpoint(std::vector<storage::Batch::Change>&& meta);
  bool checkpoint_runs() const { return checkpoint_runs_; }
  void note_checkpoint_done() {
    checkpoint_runs_ = false;
    work_.huge_update.note_checkpoint_done();
  }

  const EventFlagsRecord& event_flags() const { return event_flags_; }
  // Logs the record, and keeps it in all later checkpoints. Requires: the store has a reserve.
  void store(const EventFlagsRecord& record);
  // Logs the agreed time, so that the next process can go on from there (rule 67).
  void log_time(const ClockRecord& record);
  const ClockRecord& logged_time() const { return clocks_; }

 private:
  struct Replay;

  Status replay(storage::LogPosition at, BytesView bytes);
  Status restore_meta();
  Status restore_node(BytesView value);
  Status check_placement(const topology::RegionPlacements& kept);
  Status check_states() const;
  std::set<PartitionId> kept_states() const;
  void hold_kept();
  Status check_epochs() const;
  Bytes encode_node() const;

  std::optional<storage::LogRange> index_outboxes(std::vector<storage::Batch::Change>& meta) const;
  bool exists(PartitionId id) const { return raw(id) < node_.topology.placement.partitions; }

  const NodeState& node_;
  OwnStart& own_;
  Compatibility& compatibility_;
  Work& work_;
  Journal& journal_;
  HeldRows& held_;
  Peers& peers_;
  HeldPartitions& partitions_;
  Exchanges& exchanges_;
  Memory& memory_;
  OutboxIndex outbox_index_;
  uint32_t start_ = 0;  // `start_` and `standing_` are the values read from the disk.
  Standing standing_ = Standing::unsure;
  EventFlagsRecord event_flags_;
  ClockRecord clocks_;
  bool checkpoint_runs_ = false;
};

}  // namespace atolldb::region
