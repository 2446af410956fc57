#pragma once
// Holds the state that a node's protocols share: its identity, the current event's time, its cluster and its
// rows. Node owns it. The parts of region/core read it, and get separate references to what they may change.

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/log.h"
#include "crdt/base/time.h"
#include "region/core/cluster/compatibility.h"
#include "region/core/cluster/configurations.h"
#include "region/core/cluster/peers.h"
#include "region/core/cluster/rings.h"
#include "region/core/formats/record.h"
#include "region/core/state/clear_steps.h"
#include "region/core/state/host.h"
#include "region/core/state/journal.h"
#include "region/core/state/old_baselines.h"
#include "region/core/state/store_rows.h"
#include "region/core/state/work.h"
#include "region/request/refusals.h"
#include "region/request/request_script.h"
#include "storage/interface/store.h"
#include "topology/revision.h"

namespace atolldb::region {

// These numbers are written into the log.
enum class Standing : uint8_t {
  unsure = 0,  // No peer has confirmed yet that this disk is current (rule 15).
  vote = 1,
  lost = 2,  // The disk is outdated. The node votes again after anti-entropy has restored it (rule 16).
};

inline const char* to_string(Standing standing) {
  switch (standing) {
    case Standing::unsure:
      return "unsure";
    case Standing::vote:
      return "vote";
    case Standing::lost:
      return "lost";
  }
  return "?";
}

using LeafName = std::pair<PartitionId, uint32_t>;

// This process's incarnation number and node state, as the class Memory has determined them (rules 15, 16).
struct OwnStart {
  uint32_t start = 0, random = 0;
  Standing standing = Standing::unsure;
  bool joining = true;  // This process has not chosen its incarnation number yet.
  // Every other region, or a local peer with this flag, has confirmed that this disk is current. This node
  // thus knows all incarnations that a floor, a merged version vector entry, can cover (rule 39).
  bool vouches = false;
  // This node's earlier disk may come back, so the node lets no version vector entries be merged (rule 39).
  bool earlier_disk_may_return = false;
  WriteLoss loss = WriteLoss::none;  // The log has this value too.
  HistoryGap gap;                    // timestamps that this region may have issued on disks since lost
  // This node's incarnation number, node state, history gap and placement, as recorded in its log.
  struct Logged {
    uint32_t start = 0, random = 0;
    Standing standing = Standing::unsure;
    HistoryGap gap;
    topology::RegionPlacements placement;  // the placement of the node's data; empty if the log has none
  };
  Logged logged;
};

// The rows of all partitions, and what is known about those rows.
struct HeldRows {
  explicit HeldRows(storage::Store& store)
      : deadlines(store), fences(store), rows(store, deadlines, fences, old_baselines, damaged) {}

  // Partitions with a damaged row refuse reads until they are reset (docs/internals/hazards.md, 30, 38).
  std::set<PartitionId> damaged;
  // Partitions that are merging a large update in steps, or have just finished one (partition_steps.cc). The
  // partition with the oldest update comes first, so that later updates cannot starve it.
  std::vector<PartitionId> half_merged;
  DeadlineIndex deadlines;
  FenceIndex fences;
  OldBaselines old_baselines;
  StoreRows rows;
  // For each leaf of the hash tree with missing rows (scrub.h), this records how often other replicas were
  // asked for the rows, and when to ask next.
  struct Missing {
    uint32_t asks = 0;
    Instant next{INT64_MIN};
  };
  std::map<LeafName, Missing> missing;
  // The scrub measures the rows of each partition, and lists the partitions of at least kListedBytesMin.
  struct Size {
    static constexpr uint64_t kListedBytesMin = 1U << 20;
    uint64_t bytes = 0, largest_leaf_bytes = 0;
  };
  std::map<PartitionId, Size> sizes;
  // Partitions whose rows differ from another node's although the version vectors are equal (comparisons.h).
  std::set<std::pair<PartitionId, NodeNumber>> differing;
  // Partitions that lack updates which the other node has and nobody is sending (clock_gaps.h).
  std::set<std::pair<PartitionId, NodeNumber>> lacking;
};

struct NodeState {
  NodeState(const topology::Revision& revision_in, NodeNumber self_in, uint64_t seed,
            storage::Store& store_in, EventLog& log_in, const ClearSteps& clears_in, Bytes version)
      : revision(revision_in),
        topology(revision_in.with_leaving()),
        self(self_in),
        region(topology.find(self_in)->region),
        started_as(*topology.find(self_in)),
        clears(clears_in),
        rings(revision_in, region),
        configurations(revision_in.file, rings.all(), std::move(version)),
        log(log_in),
        peers(topology, self_in),
        work(seed),
        store(store_in),
        journal(store_in, work.fatal),
        held(store_in) {
    note_regions();
  }
  // Switches to another topology file. The caller must refresh any state derived from the previous file.
  void adopt(const topology::Revision& next) {
    const bool was_to_leave = revision.file.find(self) == nullptr;
    revision = next;
    if (next.has_left(self)) return;  // Requests in flight still need the old rings and peers.
    if (was_to_leave && next.file.find(self) != nullptr) leaving = unneeded = false;
    topology = next.with_leaving();
    rings = Rings(next, region);
    configurations.adopt(next.file, rings.all());
    peers.adopt(topology, self);
    note_regions();
  }

  topology::Revision revision;
  topology::Topology topology;  // the file's topology, plus the removed nodes that partitions are leaving
  const NodeNumber self;
  const RegionId region;
  const topology::Node started_as;  // The node keeps listening on these addresses, even if the file changes.
  const ClearSteps clears;
  Rings rings;
  Configurations configurations;
  EventLog& log;

  Now now;  // the time of the event that is being handled
  Instant joined_at{INT64_MIN};
  std::vector<RegionId> present;  // the regions that have nodes, including this one
  topology::RegionStep step = topology::RegionStep::serving;  // this region's stage of joining or leaving
  bool has_given_notice = false;  // The region is being removed, and this node has disconnected its clients.
  bool unneeded = false;          // The topology file does not list this node, and no quorum includes it.
  bool leaving = false;
  Instant drain_began;  // This is valid while `leaving` is set.
  bool full = false;    // The node has had no room for writes for some seconds.

  Host host;
  Peers peers;
  OwnStart own;
  Compatibility compatibility;
  Work work;
  const storage::Store& store;
  Journal journal;
  HeldRows held;

  // Timestamps and stored expiry times are compared with the data time, and other times with the agreed time.
  uint64_t data_time_ms() const { return peers.time().data_ms(now); }
  uint64_t agreed_time_ms() const { return peers.time().agreed_ms(now); }
  // Returns the latest time that another node can have. Before format 15, each of two could be a minute off.
  uint64_t peer_time_ms_max() const {
    return data_time_ms() +
           crdt::HybridClock::kDriftMaxMs * (compatibility.has_agreed_on(Feature::agreed_time) ? 1 : 2);
  }
  // A session may advance a partition's time this far. More would shorten the TTLs of other clients.
  uint64_t session_time_ms_max() const { return data_time_ms() + AgreedTime::kAgreeMs / 2; }
  bool has_other_regions() const { return present.size() > 1; }
  bool is_present(RegionId id) const { return topology::has_region(topology, id); }
  bool region_serves() const {
    return step == topology::RegionStep::serving || step == topology::RegionStep::giving_notice;
  }
  Actor actor() const { return {self, own.start, own.random}; }
  // Returns the actor (the issuer of dots) for sloppy writes that are stored as hints on other nodes. With a
  // separate actor, the loss of this disk leaves no gaps between the dots of those writes (rule 36).
  Actor hinting_actor() const { return {self, own.start, own.random ^ 2U}; }
  // Returns the configuration that this node reports to its peers.
  Configuration configuration() const {
    Configuration mine = configurations.own();
    mine.common = compatibility.agreed;
    mine.gap = own.gap;
    if (compatibility.allows(Feature::node_watermarks)) mine.known_gaps = work.lost_history.all();
    mine.protection = configurations.protection().declared();
    return mine;
  }
  // Returns whether the session's timestamp for a region dates from before that region lost all its disks.
  bool predates_disks(const SeenIn& seen) const {
    const crdt::Hlc stamp{seen.stamp};
    if (seen.region != region) return work.lost_history.contains(seen.region, stamp);
    return stamp < own.gap.before && (own.gap.after < stamp || work.lost_history.contains(region, stamp));
  }
  // Returns whether this region may yet find that it has lost what the session has seen. The gap is final
  // only when every partition has a replica that has recovered.
  bool awaits_gap(const SeenIn& seen) const {
    if (seen.region != region || seen.stamp >= own.gap.before.value || predates_disks(seen)) return false;
    const auto votes = [this](NodeNumber node) {
      return node == self ? own.standing == Standing::vote : peers.votes(node);
    };
    for (uint32_t id = 0; seen.stamp != 0 && id < topology.placement.partitions; ++id)
      if (std::ranges::none_of(rings.replicas(region, static_cast<PartitionId>(id)), votes)) return true;
    return false;
  }
  std::string why_gap_is_awaited() const {
    return "region " + home().name +
           " is recovering its disks, and does not know yet whether it has what this session has seen; try "
           "again later, or use another region";
  }
  bool takes_transactions() const { return compatibility.takes_transactions(peers, own.joining); }
  bool keeps_drafts_open() const { return compatibility.keeps_drafts_open(peers, own.joining); }
  // Builds the error text for a feature that not every node supports yet. `what` begins the sentence.
  std::string why_not_agreed(const char* what) const {
    const std::vector<NodeNumber>& awaited = compatibility.awaited;
    return std::string(what) + kOnceAllSupport +
           (awaited.empty() ? "" : ": start " + name_of(awaited.front()));
  }
  // Returns the nodes to ask for a partition of this region.
  std::span<const NodeNumber> replicas(PartitionId partition) const {
    return rings.replicas(region, partition);
  }
  const topology::Region& home() const { return topology.region(region); }
  RegionId region_of(NodeNumber node) const {
    return raw(node) < regions_.size() ? regions_[raw(node)] : kNowhere;
  }
  std::string name_of(NodeNumber node) const {
    const topology::Node* found = topology.find(node);
    return found ? found->name : std::to_string(raw(node));
  }
  void note(LogLevel level, const std::string& line) const { log.write(level, line); }

 private:
  void note_regions() {
    const auto note = [this](NodeNumber node, RegionId where) {
      if (regions_.size() <= raw(node)) regions_.resize(size_t{raw(node)} + 1, kNowhere);
      regions_[raw(node)] = where;
    };
    for (const topology::Node& node : topology.nodes) note(node.number, node.region);
    for (const auto& [node, where] : revision.left) note(node, where);
    present = topology::present_regions(topology);
    step = revision.step_of(region);
    has_given_notice = has_given_notice && revision.is_leaving(region);
  }
  static constexpr RegionId kNowhere = topology::kNoRegion;
  std::vector<RegionId> regions_;  // the region by node number; every version vector entry is looked up here
};

}  // namespace atolldb::region
