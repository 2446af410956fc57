#pragma once
// `atoll drill members` (docs/tutorials/region-failure.md): what an operator does in a year, one change after
// the other, while clients write and nodes are killed.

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
  uint32_t megabytes = 20;  // loaded before
  uint32_t rest_s = 10;     // how long clients are measured before and after
  uint32_t rate = 0;        // megabytes a second that a node sends; 0: the default
  bool kill = true;         // a node in the middle of each change
  std::string only;         // one change; empty: all
};

struct MembersPhase {
  std::string name;
  uint32_t nodes = 0, n = 0;  // of the region, afterwards
  std::string killed;         // empty: nobody
  double seconds = 0;
  MembersFigures figures;
  uint64_t bytes_moved = 0;
  uint64_t bytes_least = 0;  // of the values that were loaded, those that other nodes hold afterwards
};

struct MembersReport {
  std::vector<MembersPhase> phases;  // the first and the last: nothing changes
  uint64_t retries = 0;
  MembersFound found;
  bool equal = false;  // all nodes of all regions, in the end
  uint64_t errors() const;
  bool passed() const { return errors() == 0 && found.lost == 0 && found.doubled == 0 && equal; }
};

// The names that MembersOptions::only takes.
std::vector<std::string> member_changes();

// In the first region of `cluster`, which has three nodes or more. Errors: what kept the drill from being run
// to its end.
Result<MembersReport> run_members_drill(DevCluster& cluster, const MembersOptions& options,
                                        Progress& progress);

void print_table(FILE* out, const MembersReport& report);
std::string to_json(const MembersReport& report);

}  // namespace atolldb::tools
