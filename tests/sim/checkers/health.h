#pragma once
// Compares the health that the nodes report with the true state of the simulated cluster (rule 109):
// - A node that cannot have a quorum reports `down`.
// - A region returns only with the writes that a steadily serving region had before the return.
// - No node waits in `returning`, or steps back for a fault of its own, while no node at all is ready.
// - No node turns applications away for long after the cluster has converged.

#include <optional>
#include <vector>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/plan.h"
#include "tests/sim/world.h"

namespace atolldb::sim {

class HealthChecker {
 public:
  // The checker samples the nodes from now on, without affecting them.
  HealthChecker(World& world, const Plan& plan);

  // Waits until all regions have returned, if the cluster has converged.
  Verdict finish(bool has_converged);

 private:
  struct Machine {
    std::optional<region::HealthSigns> health;  // This is empty while the process does not run.
    std::optional<Instant> alone_since, waiting_since;
    uint64_t generation = 0;
  };
  using Writes = std::vector<crdt::DotSet>;  // by partition
  struct Outage {
    std::optional<Instant> since;
    // These hold the writes of the other regions at the last two samples that were a second apart.
    Writes earlier, latest;
    Instant sampled_at;
    bool is_returning = false;
  };

  void sample();
  void check_down(uint32_t machine);
  void check_somebody_is_ready();
  void check_return(uint32_t region);
  bool do_others_serve(uint32_t region) const;
  Writes writes_of_others(uint32_t region) const;

  World& world_;
  const bool judges_returns_;
  const uint64_t first_revision_;
  std::vector<Machine> machines_;
  std::vector<Outage> outages_;  // by region
  Verdict verdict_{"health"};
};

}  // namespace atolldb::sim
