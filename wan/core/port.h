#pragma once
// Defines what the streams between regions need from the node that they run in. region/node implements this
// interface on top of region/core, and tests implement it with maps.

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

// Estimates what an anti-entropy sync would send for one leaf of the partition's Merkle tree.
struct LeafWeight {
  uint64_t bytes = 0;
  uint64_t changed_rows = 0;
  uint64_t passed = 0;   // the number of store entries that were read, including erased ones
  bool is_whole = true;  // This is false if the leaf has too many rows to read them all.
};

// A replication backlog up to this size is always streamed, and never replaced by an anti-entropy sync.
inline constexpr uint64_t kBacklogSyncBytes = 32U << 10;

class Port {
 public:
  virtual ~Port() = default;

  virtual NodeNumber self() const = 0;
  virtual RegionId region() const = 0;
  virtual const std::vector<RegionId>& regions() const = 0;  // all regions that have not left the cluster
  virtual RegionId region_of(NodeNumber node) const = 0;
  virtual std::span<const NodeNumber> replicas(RegionId region, PartitionId partition) const = 0;
  virtual bool up(NodeNumber node) const = 0;
  // Returns how long a message to the node and its reply may be queued on slow links.
  virtual Duration delay(NodeNumber node) const = 0;
  // Returns the nodes of other regions from which a single frame is taking a long time to arrive.
  virtual std::vector<NodeNumber> slow_senders() const = 0;
  // Returns whether the link to the node is so slow that send() makes copies of acknowledgements.
  virtual bool is_backed_up(NodeNumber /*node*/) const { return false; }
  // Returns the regions whose updates the returning nodes of `region` ask for (see Shipments::bit_of()).
  virtual uint64_t absent_regions(RegionId /*region*/) const { return 0; }
  // Returns a number that changes each time the node starts.
  virtual uint32_t process(NodeNumber node) const = 0;
  // Returns a number that no other process of this node has.
  virtual uint64_t incarnation() const = 0;
  // Returns whether all nodes read parcels (rule 97).
  virtual bool paces_links() const = 0;

  // Returns the partitions whose active coordinator is this node.
  virtual std::vector<PartitionId> coordinated() const = 0;
  virtual bool coordinates(PartitionId partition) const = 0;
  // Returns whether this node is coordinator, and hears so many replicas that no other can have been elected.
  virtual bool leads_surely(PartitionId partition) const { return coordinates(partition); }
  virtual const crdt::DotSet& committed(PartitionId partition) const = 0;
  virtual const crdt::DotSet& clock(PartitionId partition) const = 0;
  // Returns clock(), plus the conditional writes that are logged but not yet decided (rule 12).
  virtual crdt::DotSet entered(PartitionId partition) const { return clock(partition); }
  // Returns the highest timestamp up to which all logged updates are committed, or nothing if unknown.
  virtual std::optional<crdt::Hlc> committed_stamp(PartitionId partition) const = 0;
  virtual const storage::Outbox& outbox(PartitionId partition) const = 0;
  // Returns the updates that every replica and every other region has acknowledged.
  virtual const crdt::DotSet& confirmed(PartitionId partition) const = 0;
  // Returns when the oldest update of `dots` was logged. If the replication backlog has dropped that update,
  // the time is an estimate that may be too late.
  // Requires: `dots` are updates of this region that are not confirmed().
  virtual std::optional<crdt::Hlc> first_stamp(PartitionId partition, const crdt::DotSet& dots) const = 0;
  // Returns the time on which the cluster has agreed (rule 67).
  virtual uint64_t agreed_time_ms(Now now) const = 0;
  // Returns the timestamp of an entry, or nothing if its log segment is gone.
  virtual std::optional<crdt::Hlc> read_stamp(PartitionId partition,
                                              const storage::Outbox::Entry& entry) const = 0;
  // Returns the position of an update that must not be sent yet, because the node is still copying it.
  virtual std::optional<storage::LogPosition> withheld() const { return std::nullopt; }
  // Returns the delta of a recent or huge entry if the node has it in memory, and otherwise no bytes. The
  // view is valid until the node logs its next update.
  virtual BytesView borrow(PartitionId /*partition*/, const storage::Outbox::Entry& /*entry*/) { return {}; }
  // Reads the delta of an entry. If its log segment is gone, marks the entry as lost and returns false.
  virtual bool read_or_mark_lost(PartitionId partition, const storage::Outbox::Entry& entry,
                                 Bytes& delta) = 0;
  // Logs and replicates a delta of another region. Returns false if it cannot yet; the delta is then retried.
  virtual bool enter(PartitionId partition, BytesView delta) = 0;
  // Returns false while the partition temporarily takes no deltas, as with a full store or during a failover.
  virtual bool may_enter(PartitionId partition) const = 0;
  // Returns the bytes of other regions' updates that this node has admitted and not yet committed.
  virtual size_t arriving_bytes() const { return 0; }
  // Returns false while other regions have used up their share of this node's slow disk (rule 81).
  virtual bool has_disk_share() const { return true; }
  // Returns whether the store has room. Deltas that only remove data may be accepted even without room.
  virtual bool has_room() const = 0;
  // Returns a timestamp above all timestamps that this node has issued or heard of.
  virtual crdt::Hlc stamp() = 0;
  // Makes this node's later timestamps exceed a timestamp of another node of this region.
  virtual void follow_stamp(crdt::Hlc /*stamp*/) {}
  // Asks the local coordinator for a watermark, for sessions that move to another region. The watermark is at
  // or above `at_least`. With `entered`, it also covers all updates that the coordinator has logged so far.
  // Streams::handle_marked() is called when the watermark is ready. Returns false if it never will be.
  virtual bool mark(PartitionId partition, crdt::Hlc at_least, bool entered) = 0;
  // Asks for a watermark at `stamp`, a result of stamp(), in all coordinated partitions that can share its
  // costs (rule 110). Other partitions get no watermark from this call.
  virtual void mark_all(crdt::Hlc /*stamp*/) {}
  virtual crdt::Hlc marked(PartitionId partition) const = 0;
  // Records, for sessions that come from `region`, that all updates which that region has logged in the
  // partition up to `stamp` are committed here.
  virtual void cover(PartitionId partition, RegionId region, crdt::Hlc stamp) = 0;
  virtual crdt::Hlc covered(PartitionId partition, RegionId region) const = 0;
  // Records the timestamp of a watermark from `region`, even if the watermark's updates have not arrived yet.
  virtual void heard_marker(RegionId region, crdt::Hlc stamp) = 0;
  // Records which updates of any region are committed in `region`.
  virtual void note_held(PartitionId partition, RegionId region, const crdt::DotSet& dots) = 0;
  // Records which of this region's own updates all other regions have acknowledged.
  virtual void regions_have(PartitionId partition, crdt::DotSet&& dots) = 0;
  // Starts an anti-entropy sync from node `from`. `lacks` names the missing updates, or is empty if unknown.
  virtual void pull(PartitionId partition, NodeNumber from, crdt::DotSet lacks) = 0;
  virtual bool pulls(PartitionId partition) const = 0;  // Returns whether any sync is being pulled.
  // Returns how long the oldest chunk of a sync has been on its way to the node.
  virtual Duration sync_delay(NodeNumber /*node*/) const { return {}; }

  // Returns the size above which an anti-entropy sync may replace a backlog (rule 42), or 0 if it never may.
  virtual uint64_t backlog_sync_bytes() const { return 0; }
  // Returns whether one of these unconfirmed updates of this region may have prerequisites (rule 117).
  virtual bool may_have_prerequisites(PartitionId /*partition*/, const crdt::DotSet& /*dots*/) const {
    return false;
  }
  // Returns the updates that a sync may have brought together with a later removal of their data (rule 117).
  virtual crdt::DotSet unordered(PartitionId /*partition*/) const { return {}; }
  // A sync is about to be offered in place of these updates, which the stream could deliver too.
  virtual void note_offered(PartitionId /*partition*/, const crdt::DotSet& /*dots*/) {}
  virtual Placement placement() const { return {}; }
  // Returns the number of store entries that one step of background work may read.
  virtual size_t walked_max() const { return 1; }
  // Estimates a leaf's share of a sync to a receiver that lacks `lacks`. Reads at most `rows_max` entries.
  virtual LeafWeight weigh_leaf(PartitionId /*partition*/, uint32_t /*leaf*/, const crdt::DotSet& /*lacks*/,
                                size_t /*rows_max*/) {
    return {};
  }

  // Returns the format of dot sets that every node of the cluster reads.
  virtual crdt::DotForm dot_form() const = 0;
  virtual void send(NodeNumber to, BytesView message) = 0;
  // Sends a copy of an acknowledgement past the frames that wait for the link. The copy may be lost.
  virtual void send_copy(NodeNumber /*to*/, BytesView /*message*/) {}
  // Puts the following messages into a new frame, so that the earlier messages can arrive without them.
  virtual void end_frame(NodeNumber /*to*/) {}
  // Works like send(), but may use the batch's memory for the frame.
  virtual void send_huge(NodeNumber to, Bytes&& batch) { send(to, batch); }
  // Passes a message to the partition's coordinator in this region, or drops it if none is known.
  virtual void relay(PartitionId partition, NodeNumber origin, BytesView message) = 0;
};

}  // namespace atolldb::wan
