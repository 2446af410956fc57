#pragma once
// What the protocols of one node go by: who it is, the time of the present event, its cluster and its rows.
// Owned by Node. The machines of region/core read it; what one of them may change is given to it by name.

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
#include "region/core/state/fold_pace.h"
#include "region/core/state/journal.h"
#include "region/core/state/old_baselines.h"
#include "region/core/state/store_rows.h"
#include "region/core/state/work.h"
#include "region/request/known_scripts.h"
#include "region/request/request_script.h"
#include "storage/interface/store.h"
#include "topology/revision.h"

namespace atolldb::region {

// Persistent: written into the log.
enum class Standing : uint8_t {
  unsure = 0,  // nobody has agreed yet that this disk is the latest (rule 15)
  vote = 1,
  lost = 2,  // it is not: no vote until complete exchanges have brought back what was acknowledged (rule 16)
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

// As Memory has settled it (rules 15 and 16).
struct OwnStart {
  uint32_t start = 0, random = 0;
  Standing standing = Standing::unsure;
  bool joining = true;  // this process has not settled on its start yet
  // Every other region, or a node that vouches, has confirmed that this disk is current. This node therefore
  // knows all starts that a floor can cover (rule 39).
  bool vouches = false;
  bool earlier_disk_may_return = false;  // Nothing is folded until an operator rules that out (rule 39).
  HistoryGap gap;                        // of this region
  // This node's start, standing, gap and placement as its log has them.
  struct Logged {
    uint32_t start = 0;
    Standing standing = Standing::unsure;
    HistoryGap gap;
    topology::RegionPlacements placement;  // that its data belongs to; empty: the log does not say
  };
  Logged logged;
};

// The process around the node, as it says itself.
struct Host {
  size_t walked_max = kWalkedMax;
  FoldPace folds;
  // It comes to a cluster that runs already: until a file is applied that has it, it begins nothing.
  bool awaits_file = false;
  // Makes a topology file durable; Errc::full: it is to be told again.
  std::function<Status(const topology::Revision&)> keep_file = [](const topology::Revision&) { return ok(); };
  // Makes programs that do not read this form refuse the node's data directory.
  std::function<Status(uint32_t form)> refuse_older = [](uint32_t) { return ok(); };
  // Makes durable what the node remembers of its cluster's protections.
  std::function<Status(const ProtectionMemory&)> keep_protection = [](const ProtectionMemory&) {
    return ok();
  };
  // Says what is wrong with the node's TLS certificate; empty if nothing is.
  std::function<std::string()> certificate_fault = [] { return std::string(); };
  // Names the regions that run as a separate cluster since one side gave the other up.
  std::function<std::vector<std::string>()> regions_apart = [] { return std::vector<std::string>(); };
  // These write the JSON that ClusterReports passes on: the node's status, and what it holds of a key.
  std::function<Bytes()> status_report = [] { return Bytes("{}"); };
  std::function<Bytes(KeyView)> key_report = [](KeyView) { return Bytes("{}"); };
  std::shared_ptr<Interpreter> interpreter;  // nullptr: scripts are refused
  std::shared_ptr<KnownScripts> scripts = std::make_shared<KnownScripts>();
  // The process warns its clients when the node is not needed any more, and begins the drain by itself.
  bool gives_notice = false;
  std::string token_key;         // the fingerprint of the token secret; empty: there is none
  bool stopping = false;         // it has been told to, and serves for a moment yet
  std::string access;            // digest of the file of users; empty: there is none
  std::string access_fault;      // why the file that is there now is not used
  bool admits_everybody = true;  // to everything
};

// The rows of all partitions, and what is known of them.
struct HeldRows {
  explicit HeldRows(storage::Store& store)
      : deadlines(store), rows(store, deadlines, old_baselines, damaged) {}

  // With a damaged row, and not reset yet: reads are refused (docs/internals/hazards.md, 30 and 38).
  std::set<PartitionId> damaged;
  // Partitions that merge a large update in steps, or have just ended that (partition_steps.cc). The
  // oldest update comes first, so that later updates cannot starve it.
  std::vector<PartitionId> half_merged;
  DeadlineIndex deadlines;
  OldBaselines old_baselines;
  StoreRows rows;
  // Leaves of the hash tree where rows are missing (scrub.h), how often others were asked for them, and when
  // the next one is.
  struct Missing {
    uint32_t asks = 0;
    Instant next{INT64_MIN};
  };
  std::map<LeafName, Missing> missing;
  // Partitions that hold other rows here than at another node, with the same clock (comparisons.h).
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
  // Another file counts from now on; whoever has drawn anything from the last one looks again.
  void adopt(const topology::Revision& next) {
    const bool was_to_leave = revision.file.find(self) == nullptr;
    revision = next;
    if (next.has_left(self)) return;  // the rings and peers of before stay, for what is in work
    if (was_to_leave && next.file.find(self) != nullptr) leaving = unneeded = false;
    topology = next.with_leaving();
    rings = Rings(next, region);
    configurations.adopt(next.file, rings.all());
    peers.adopt(topology, self);
    note_regions();
  }

  topology::Revision revision;
  topology::Topology topology;  // of the file, with the nodes that partitions are about to leave
  const NodeNumber self;
  const RegionId region;
  const topology::Node started_as;  // where it listens, whatever the file says since
  const ClearSteps clears;
  Rings rings;
  Configurations configurations;
  EventLog& log;

  Now now;  // of the event that is being handled
  Instant joined_at{INT64_MIN};
  std::vector<RegionId> present;  // the regions that have nodes, including this one
  topology::RegionStep step = topology::RegionStep::serving;  // of this region
  bool has_given_notice = false;  // the region is being removed, and this node's clients have been let go
  bool unneeded = false;          // the topology file does not have this node, and no partition counts it
  bool leaving = false;
  bool full = false;  // has had no room for writes for some seconds

  Host host;
  Peers peers;
  OwnStart own;
  Compatibility compatibility;
  Work work;
  const storage::Store& store;
  Journal journal;
  HeldRows held;

  bool has_other_regions() const { return present.size() > 1; }
  bool is_present(RegionId id) const { return topology::has_region(topology, id); }
  bool region_serves() const {
    return step == topology::RegionStep::serving || step == topology::RegionStep::giving_notice;
  }
  Actor actor() const { return {self, own.start, own.random}; }
  // Makes the sloppy writes that go to stand-ins. If this disk is lost, they leave no gap behind its other
  // writes.
  Actor hinting_actor() const { return {self, own.start, own.random ^ 2U}; }
  // What this node tells others of itself.
  Configuration configuration() const {
    Configuration mine = configurations.own();
    mine.common = compatibility.agreed;
    mine.gap = own.gap;
    mine.protection = configurations.protection().declared();
    return mine;
  }
  // Whether the session has seen the region before that region lost all of its disks.
  bool predates_disks(const SeenIn& seen) const {
    return (seen.region == region ? own.gap : work.sessions.gap(seen.region)).contains({seen.stamp});
  }
  bool takes_transactions() const { return compatibility.takes_transactions(peers, own.joining); }
  // Completes the refusal of a request that the cluster has not agreed on. `what` begins the sentence.
  std::string why_not_agreed(const char* what) const {
    const std::vector<NodeNumber>& awaited = compatibility.awaited;
    return std::string(what) + " once every node of all regions runs a version that supports them" +
           (awaited.empty() ? "" : ": start " + name_of(awaited.front()));
  }
  // Whom to ask for a partition of this region.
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
  std::vector<RegionId> regions_;  // by node number: asked for every actor of a clock
};

}  // namespace atolldb::region
