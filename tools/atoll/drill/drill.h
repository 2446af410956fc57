#pragma once
// The drill (docs/tutorials/region-failure.md): loads a package index into every region at once, kills a
// region in the middle, brings it back, waits until all nodes are equal and compares every one with the file.

#include <string>

#include "crdt/base/result.h"
#include "tools/atoll/base/progress.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/drill/drill_report.h"
#include "tools/atoll/drill/package_index.h"
#include "tools/atoll/setup/dev_cluster.h"

namespace atolldb::tools {

struct DrillOptions {
  uint64_t seed = 1;
  uint32_t in_flight = 64;                  // the maximum of concurrent writes per loader
  Duration outage = Duration::seconds(15);  // The outage ends earlier if the other regions are done.
  Duration retry_limit =
      Duration::seconds(600);  // per write in the killed region; equals the lifetime of request ids
  Duration converge_limit = Duration::seconds(300);
  bool verify_only = false;  // Skips the load, and only checks the data of an earlier run.
};

// Unless `cluster` is null, it is the dev cluster of `known`, and its last region is killed. An error
// means that the drill could not finish. Faults that the drill has found are in the report.
Result<DrillReport> run_drill(const KnownCluster& known, DevCluster* cluster, const PackageIndex& index,
                              const DrillOptions& options, Progress& progress);

}  // namespace atolldb::tools
