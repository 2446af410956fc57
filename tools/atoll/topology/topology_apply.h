#pragma once
// `atoll topology apply NEW`: hands a changed topology file to all nodes, and follows what moves. It may end
// at any time and be called again: everything that it has done so far lies with the nodes.
//
//   ask the nodes for the file that they go by       number n
//   agree with them that file n+1 is this one (topology_agreement.h)
//   hand it to the nodes, who tell each other
//   wait until every partition has arrived; then the same with file n+2, which forgets who has left
//
// A region comes or goes in several steps, each with a number of its own (topology/region_steps.h).

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/result.h"
#include "tools/atoll/base/progress.h"
#include "tools/atoll/topology/topology_out.h"
#include "topology/revision.h"

namespace atolldb::tools {

struct ApplyOptions {
  std::string file;
  std::optional<std::string> own_file;  // from followed_topology_file()
  bool undo = false;    // back to the file before the last change, as long as that is in progress
  bool resume = false;  // goes on with what somebody has begun and not handed over
  bool no_wait = false;
  std::optional<NodeOrder> order;     // `atoll node out`, `in` or `hold`, or `atoll topology home`
  std::vector<std::string> dead;      // names of nodes or regions that do not run, and are not waited for
  uint64_t megabytes_per_second = 0;  // 0: as the change under way has it, or no limit for a new one
  bool allows_eviction = false;       // A new limit of a cache may evict existing data without a prompt.
  bool prints_json = false;
};

// Returns the revision that the nodes use afterwards.
Result<topology::Revision> apply_topology(const KnownCluster& known, const ApplyOptions& options,
                                          Progress& progress);

// Changes `file`, which is the topology of `now` as an operator's file describes it. An edit must leave a
// file alone that already has the change.
using TopologyEdit = std::function<Status(const topology::Revision& now, topology::Topology& file)>;

// Returns the edited topology, checked like a file.
Result<topology::Topology> edited_file(const topology::Revision& now, const TopologyEdit& edit);

// Applies the edit to the cluster's current topology. If another change is in the way or comes first, this
// completes the other change, and edits the result.
Result<topology::Revision> edit_topology(const KnownCluster& known, const TopologyEdit& edit,
                                         const ApplyOptions& options, Progress& progress);

}  // namespace atolldb::tools
