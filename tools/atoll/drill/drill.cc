#include "tools/atoll/drill/drill.h"

#include <chrono>
#include <optional>
#include <thread>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/chosen_cluster.h"
#include "tools/atoll/drill/convergence.h"
#include "tools/atoll/drill/drill_plan.h"
#include "tools/atoll/drill/load_phase.h"
#include "tools/atoll/drill/verification.h"

namespace atolldb::tools {
namespace {

constexpr Duration kServingLimit = Duration::seconds(30);
constexpr auto kServePause = std::chrono::milliseconds(100);

// Waits for nodes that answer but are not ready, because they may still be electing coordinators.
Status wait_until_serving(const KnownCluster& known, Progress& progress) {
  const auto nodes = numbers_in(known.topology());
  const Instant deadline = monotonic_now() + kServingLimit;
  for (;;) {
    const auto states = known.ask_states(nodes, Duration::seconds(5));
    size_t ready = 0;
    std::optional<size_t> worst;  // A silent node is worse than a node that is not ready.
    for (size_t i = 0; i < nodes.size(); ++i) {
      ready += states[i].ready ? 1 : 0;
      if (!states[i].ready && (!worst || (states[*worst].answers && !states[i].answers))) worst = i;
    }
    if (!worst) return ok();
    const std::string& name = known.topology().find(nodes[*worst])->name;
    if (!states[*worst].answers || monotonic_now() >= deadline)
      return {Errc::unavailable, name + " does not serve (" + states[*worst].detail +
                                     "); start it first, a dev cluster with: atoll dev up"};
    progress.update(ready, nodes.size(), "waiting until " + name + " serves");
    std::this_thread::sleep_for(kServePause);  // Nodes do not announce readiness, so this polls.
  }
}

DrillReport empty_report(const KnownCluster& known, const PackageIndex& index, const DrillOptions& options) {
  DrillReport report;
  report.source = index.source();
  report.packages = index.packages().size();
  report.replaced = index.replaced();
  report.stanza_bytes = index.stanza_bytes();
  report.seed = options.seed;
  for (const topology::Region& region : known.topology().regions) report.regions.push_back(region.name);
  report.retries.resize(report.regions.size());
  report.first_errors.resize(report.regions.size());
  return report;
}

}  // namespace

Result<DrillReport> run_drill(const KnownCluster& known, DevCluster* cluster, const PackageIndex& index,
                              const DrillOptions& options, Progress& progress) {
  if (known.topology().regions.size() < 2) {
    return {Errc::invalid, "found one region, a drill is about several: atoll dev up --regions eu,us,ap"};
  }
  announce_cluster(known);
  if (Status serving = wait_until_serving(known, progress); !serving) return serving.error();
  DrillReport report = empty_report(known, index, options);
  auto foreign = find_foreign_keys(known, options.verify_only);
  if (!foreign) return foreign.error();

  if (!options.verify_only) {
    if (Status loaded = run_load(known, cluster, index, options, progress, report); !loaded) {
      return loaded.error();
    }
  }
  if (Status waited = wait_until_equal(known, options.converge_limit, progress, report); !waited) {
    return waited.error();
  }
  const Expectation expected = expect(index, known.topology().placement);
  if (Status verified = verify_nodes(known, expected, *foreign, progress, report); !verified) {
    return verified.error();
  }
  return report;
}

}  // namespace atolldb::tools
