#pragma once
// Declares the checks that diagnose() runs on the status reports of a cluster's nodes. A check returns one
// line for each finding. docs/operations/monitoring.md and troubleshooting.md explain the findings.

#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "topology/revision.h"

namespace atolldb::diagnosis {

using Json = nlohmann::ordered_json;
// Holds each node's reply to `status`. A report lacks fields if its node is older or has not answered.
using Reports = std::vector<Json>;
using Lines = std::vector<std::string>;

// Reports problems with users and certificates (docs/operations/users.md). Unreachable nodes are skipped.
Lines find_access_remarks(const Reports& nodes);
// Names the nodes whose certificate in use has expired, or is not valid yet.
Lines find_invalid_certificates(const Reports& nodes);
// Names the nodes that refuse clients because they are less protected than their cluster, and the remedy.
Lines find_refusing_nodes(const Reports& nodes);
// Returns one line if no node has a users file.
Lines find_missing_users(const Reports& nodes);
// Returns whether this field of a node's report is a list that contains `name`.
bool lists(const Json& node, const char* field, std::string_view name);
// Returns whether the node serves clients without the protection, although no operator has asked for that.
bool serves_without(const Json& node, std::string_view protection);

// Says which step of a topology change a region is at, without a final period. The region must not be gone.
std::string describe_progress(const topology::Revision& now, RegionId region);
// Names each region that is being added or removed.
Lines find_region_changes(const topology::Revision& now);
// Names each region that was declared dead, but runs as a separate cluster.
Lines find_regions_apart(const Reports& nodes);
// Returns the `changes` argument of diagnose(), as far as a node knows it without asking other nodes.
Lines find_changes(const topology::Revision& now, const Reports& nodes);

// Returns `file` with the rings in use: its regions do not list the nodes that are out of the ring.
topology::Topology ring_topology(const topology::Topology& file, const Reports& nodes);
// Reports what automatic re-replication does or waits for, and which nodes it has taken out of the ring
// (docs/operations/self-healing.md).
Lines find_healing(const topology::Topology& file, const Reports& nodes);
// Names the nodes for which an operator has run `atoll node out` or `atoll node hold`. The `forwarders` of a
// fixed home are meant to stay out of the ring.
Lines find_orders(const Reports& nodes, const std::set<std::string>& forwarders = {});

// These name the nodes that report a hung disk, the health `down`, and the health `returning`.
Lines find_hung_disks(const Reports& nodes);
Lines find_down_nodes(const Reports& nodes);
Lines find_returning_nodes(const Reports& nodes);

// Names the regions that may have lost acknowledged writes, and the command that accepts the loss.
Lines find_lost_writes(const Reports& nodes);
// Names the nodes that keep moved data of a given-up region, and the command that writes the data back.
Lines find_moved_data(const Reports& nodes);
// Names the nodes that run but cannot recover, what they wait for, and the way out.
Lines find_stalled_recoveries(const Reports& nodes);
inline constexpr const char* kIfMachinesAreGone =
    "if machines are lost for good, run their nodes elsewhere with empty directories: see "
    "docs/operations/nodes.md#recovering-from-the-loss-of-a-quorum";

// Names the nodes that run with different topology files or versions.
Lines find_differing(const Reports& nodes);
// Names the nodes that would found a new cluster after the loss of their disk.
Lines find_start_files_without_peers(const Reports& nodes);
// Reports running and failed compactions, and the nodes on which a compaction would free much space.
Lines find_compactions(const Reports& nodes);
// Reports disks that fill up, clocks that are off, and nodes that need an upgrade.
Lines find_remarks(const Reports& nodes);
// Names a node whose timestamps are so far in the future that TTLs stand still, and the remedy.
Lines find_stalled_expiry(const Reports& nodes);
// Names a node that cannot tell which clocks are right, and the remedy.
Lines find_disputed_time(const Reports& nodes);
// Names the partitions that approach a limit of their size (docs/reference/limits.md, Large partitions).
Lines find_large_partitions(const Placement& placement, const Reports& nodes);
// Gives the progress of each node that receives syncs.
Lines find_repairs(const Reports& nodes);
// Says why a node's syncs stand still, or have begun again.
Lines find_stalled_repairs(const Reports& nodes);
// Reports the long syncs that coordinators have postponed, or have to merge themselves.
Lines find_long_syncs(const Placement& placement, const Reports& nodes);
// Names the regions whose quorums would make the requests of a large partition wait for every long sync.
Lines find_regions_without_spare(const topology::Topology& topology, const Reports& nodes);
// Names replicas that differ although no update is in flight. Any such line makes `atoll status` fail.
Lines find_lasting_differences(const Reports& nodes);
// Names each node and reason that keeps the version vector entries of finished processes from being folded.
Lines find_fold_obstacles(const Reports& nodes);
// Names the nodes at which writes have lately failed to get the regions that they require.
Lines find_failed_waits(const Reports& nodes);
// Names each node's oldest transaction across groups that has waited for its decision for seconds.
Lines find_undecided_transactions(const Reports& nodes);
Lines find_overloaded(const Reports& nodes);
// Names the clients that have lately got CROSSSLOT, and the remedy.
Lines find_cross_slot_clients(const Placement& placement, const Reports& nodes);
// Names the nodes that have returned, and still lack writes of their region.
Lines find_catching_up(const Reports& nodes);
// Names the nodes that have lately dropped or missed published messages.
Lines find_lost_messages(const Reports& nodes);
// Names the nodes that hold acknowledged writes which the other replicas lack, and the nodes that keep hints.
Lines find_weak_writes(const Reports& nodes);
// Names the nodes at which a reader of the change feed has lately asked for trimmed changes.
Lines find_late_feed_readers(const Reports& nodes);

// Names each node that is suspected to be down, and says by whom, how strongly and for how long.
Lines find_suspected(const Reports& nodes);
// Names the nodes that have handed their partitions over because of a lasting delay, and other slow links.
Lines find_slow_nodes(const Reports& nodes);
// Names each node that answers `status`, but that other nodes have been unable to reach for a while.
Lines find_unreached(const Reports& nodes);
// Names each region from which some other region receives nothing, unless their link was cut.
Lines find_regions_away(const Reports& nodes);
// Names each region that is connected to another region, and is at least ten seconds behind that region.
Lines find_lagging(const Reports& nodes);
// Names each region that reaches another region through a third region.
Lines find_detours(const Reports& nodes);
// Returns the relaying regions in an entry of a report's `regions`, such as "ap and sa", or an empty string.
std::string via_text(const Json& region);

struct Unserved {
  size_t partitions = 0;  // Counts the partitions that all their reachable replicas report as unserved.
  struct OfRegion {
    std::string region;
    bool refuses_requests = false;  // Some partitions are not served, or take no writes.
    Lines lines = {};  // The lines also name nodes that cannot reach a coordinator which other nodes reach.
  };
  std::vector<OfRegion> regions;  // A region without lines is left out.
  Lines full_disks;  // Each line names a region in which full disks keep partitions from taking writes.
};
// Finds the partitions that no node serves.
Unserved find_unserved(const topology::Topology& file, const Reports& nodes);

}  // namespace atolldb::diagnosis
