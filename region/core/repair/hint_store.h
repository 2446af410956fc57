#pragma once
// The hints on a node's disk (docs/internals/replication.md, rule 36). A hint is the delta of an update that
// this node keeps for a partition's replicas. It is never merged here, and no read sees it. Each hint is a
// log record and a meta entry. Dropping a hint is not logged, so a hint may return after a crash; its dot
// makes a second handoff harmless. Owned by Hints.
//
// Meta keys: 'h', partition, the dot's node, start, random part and counter → the hint's record.

#include <map>
#include <optional>

#include "region/core/formats/record.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class HintStore {
 public:
  static constexpr size_t kBytesMax = kHintBytesMax;
  // A write whose hint is refused has already been logged, so its client can only be told *unknown*. This
  // room is for the writes that coordinators have begun before they heard that the store is full.
  static constexpr size_t kBytesOnTheirWay = 32U << 20;
  static constexpr size_t kBytesOfIndex = 256;  // Each hint counts this much more, which bounds their number.

  struct Held {
    size_t bytes = 0;
    uint64_t since_ms = 0;  // wall time
  };
  struct OfPartition {
    std::map<Dot, Held> hints;
    crdt::DotSet dots;    // the keys of `hints`
    uint32_t copies = 0;  // the most that any of the writes has asked for
  };

  HintStore(const NodeState& node, Journal& journal) : node_(node), journal_(journal) {}

  // Repeats the effect of a record during recovery.
  static Status replay(Journal& journal, const HintRecord& record);
  // Builds the index after recovery.
  void load();

  const std::map<PartitionId, OfPartition>& all() const { return partitions_; }
  size_t bytes() const { return bytes_; }
  size_t count(PartitionId partition) const {
    const auto at = partitions_.find(partition);
    return at == partitions_.end() ? 0 : at->second.hints.size();
  }
  bool contains(PartitionId partition, const Dot& dot) const;
  // Returns the hint's record. A hint that cannot be read any more is dropped, and the log says so.
  std::optional<Bytes> read_or_drop(PartitionId partition, const Dot& dot);

  // The hint is durable once the log is synced up to its end. False: the store has no room.
  bool keep(const HintRecord& record, const Dot& dot);
  void drop(PartitionId partition, const crdt::DotSet& dots);

 private:
  void index(const HintRecord& record, const Dot& dot);

  const NodeState& node_;
  Journal& journal_;
  std::map<PartitionId, OfPartition> partitions_;
  size_t bytes_ = 0;
};

}  // namespace atolldb::region
