#pragma once
// `atoll drill members` (docs/tutorials/region-failure.md) runs typical membership changes one after the
// other, while clients write and nodes are killed.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/result.h"
#include "tools/atoll/base/progress.h"
#include "tools/atoll/drill/members_load.h"
#include "tools/atoll/setup/dev_cluster.h"

namespace atolldb::tools {

struct MembersOptions {
  uint32_t megabytes = 20;  // the data that is loaded before the first change
  uint32_t rest_s = 10;     // how long clients are measured before and after the changes
  uint32_t rate = 0;        // megabytes a second that a node sends; 0: the default
  bool kill = true;         // Kills a node in the middle of each change.
  std::string only;         // Names the only change to run. If this is empty, all changes run.
};

struct MembersPhase {
  std::string name;
  uint32_t nodes = 0, n = 0;  // the region's node count and replica count after the phase
  std::string killed;         // the node that was killed, or empty
  double seconds = 0;
  MembersFigures figures;
  uint64_t bytes_moved = 0;
  uint64_t bytes_least = 0;  // the estimated bytes of loaded values that had to move to other nodes
};

struct MembersReport {
  std::vector<MembersPhase> phases;  // The first and the last phase change nothing.
  uint64_t retries = 0;
  MembersFound found;
  bool equal = false;  // All nodes of all regions have converged at the end.
  uint64_t errors() const;
  bool passed() const { return errors() == 0 && found.lost == 0 && found.doubled == 0 && equal; }
};

// The names that MembersOptions::only takes.
std::vector<std::string> member_changes();

// Runs in the cluster's first region, which needs at least three nodes. Fails if the drill cannot finish.
Result<MembersReport> run_members_drill(DevCluster& cluster, const MembersOptions& options,
                                        Progress& progress);

void print_table(FILE* out, const MembersReport& report);
std::string to_json(const MembersReport& report);

}  // namespace atolldb::tools
