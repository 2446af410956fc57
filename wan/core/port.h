#pragma once
// What the streams between regions need of the node they run in. region/node implements it over region/core;
// tests over maps.

#include <optional>
#include <span>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/log.h"
#include "crdt/base/placement.h"
#include "crdt/base/time.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "storage/interface/outbox.h"

namespace atolldb::wan {

// What a sync by difference would send of one leaf of the hash tree.
struct LeafWeight {
  uint64_t bytes = 0;
  uint64_t changed_rows = 0;
  uint64_t passed = 0;   // The entries of the store that were read, including erased ones.
  bool is_whole = true;  // False: the leaf has too many rows to be weighed.
};

// A smaller backlog always travels as a stream.
inline constexpr uint64_t kBacklogSyncBytes = 32U << 10;

class Port {
 public:
  virtual ~Port() = default;

  virtual NodeNumber self() const = 0;
  virtual RegionId region() const = 0;
  virtual const std::vector<RegionId>& regions() const = 0;  // all that the cluster has now
  virtual RegionId region_of(NodeNumber node) const = 0;
  virtual std::span<const NodeNumber> replicas(RegionId region, PartitionId partition) const = 0;
  virtual bool up(NodeNumber node) const = 0;
  // What a message to the node and its reply may spend queued on slow links.
  virtual Duration delay(NodeNumber node) const = 0;
  // Nodes of other regions from which one frame has been arriving for a while.
  virtual std::vector<NodeNumber> slow_senders() const = 0;
  // Another number each time the node has started.
  virtual uint32_t process(NodeNumber node) const = 0;

  // Partitions whose active coordinator is this node.
  virtual std::vector<PartitionId> coordinated() const = 0;
  virtual bool coordinates(PartitionId partition) const = 0;
  // It coordinates the partition, and hears so many replicas that no other node can have taken over.
  virtual bool leads_surely(PartitionId partition) const { return coordinates(partition); }
  virtual const crdt::DotSet& committed(PartitionId partition) const = 0;
  virtual const crdt::DotSet& clock(PartitionId partition) const = 0;
  // The clock, and the conditional writes that wait for their verdicts.
  virtual crdt::DotSet entered(PartitionId partition) const { return clock(partition); }
  // The highest stamp up to which all that entered is committed; nothing while that cannot be said.
  virtual std::optional<crdt::Hlc> committed_stamp(PartitionId partition) const = 0;
  virtual const storage::Outbox& outbox(PartitionId partition) const = 0;
  // Updates that every replica and every other region has acknowledged.
  virtual const crdt::DotSet& confirmed(PartitionId partition) const = 0;
  // When the oldest of these unconfirmed updates of this region entered, also if the outbox has lost it.
  virtual std::optional<crdt::Hlc> first_stamp(PartitionId partition, const crdt::DotSet& dots) const = 0;
  // Reads the delta of an entry. If its log segment is gone, marks the entry as lost and returns false.
  virtual bool read_or_mark_lost(PartitionId partition, const storage::Outbox::Entry& entry,
                                 Bytes& delta) = 0;
  // A delta of another region enters here. False: not now; it will be sent again.
  virtual bool enter(PartitionId partition, BytesView delta) = 0;
  // Whether there is nothing that passes by itself in its way: no room, or a takeover that collects verdicts.
  virtual bool may_enter(PartitionId partition) const = 0;
  // Without it, deltas that only remove may enter still.
  virtual bool has_room() const = 0;
  // Above all that this node has issued or heard of.
  virtual crdt::Hlc stamp() = 0;
  // For sessions that go to another region: asks this partition's coordinator here for a marker at a stamp or
  // above it, and above all that has `entered` if that is wanted. Streams::handle_marked() is told when it is
  // there. False: never.
  virtual bool mark(PartitionId partition, crdt::Hlc at_least, bool entered) = 0;
  virtual crdt::Hlc marked(PartitionId partition) const = 0;
  // For those that come from there: all that had entered the region's partition up to this stamp is committed
  // here.
  virtual void cover(PartitionId partition, RegionId region, crdt::Hlc stamp) = 0;
  virtual crdt::Hlc covered(PartitionId partition, RegionId region) const = 0;
  // A marker of that region has this stamp. It may not be covered yet.
  virtual void heard_marker(RegionId region, crdt::Hlc stamp) = 0;
  // Of this region's own dots, what every other region has.
  virtual void regions_have(PartitionId partition, crdt::DotSet&& dots) = 0;
  // `lacks`: what the exchange is wanted for; empty: not known.
  virtual void pull(PartitionId partition, NodeNumber from, crdt::DotSet lacks) = 0;
  virtual bool pulls(PartitionId partition) const = 0;  // from anybody

  // The size above which a backlog may travel as a sync (rule 42), or 0 if none may.
  virtual uint64_t backlog_sync_bytes() const { return 0; }
  virtual Placement placement() const { return {}; }
  // The number of store entries that one step of background work may pass.
  virtual size_t walked_max() const { return 1; }
  // `lacks`: the updates that the receiver of the sync lacks.
  virtual LeafWeight weigh_leaf(PartitionId /*partition*/, uint32_t /*leaf*/, const crdt::DotSet& /*lacks*/,
                                size_t /*rows_max*/) {
    return {};
  }

  // The form of dot sets that every node of the cluster reads.
  virtual crdt::DotForm dot_form() const = 0;
  virtual void send(NodeNumber to, BytesView message) = 0;
  // To the partition's coordinator inside this region; dropped when none is known.
  virtual void relay(PartitionId partition, NodeNumber origin, BytesView message) = 0;
};

}  // namespace atolldb::wan
