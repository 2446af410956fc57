#pragma once
// A fault and its checker (docs/internals/replication.md, rule 67). The wall clocks of a minority of the
// machines jump ahead, back and to the right time, beside all other faults. The checker compares each node's
// time with the simulation's real time.

#include <set>
#include <vector>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/plan.h"
#include "tests/sim/scenario.h"
#include "tests/sim/world.h"

namespace atolldb::sim {

// Returns whether clocks jump in this run. Requires: the plan has its other faults.
bool draw_clock_jumps(const Scenario& scenario, const Plan& plan);

class ClockJumps {
 public:
  // Does nothing unless Plan::clock_jumps is set.
  ClockJumps(World& world, const Plan& plan);

  uint64_t jumps() const { return jumps_; }
  // Tells the checkers of TTLs and timestamps how wrong a node's time may have been, and returns the verdict
  // on the nodes' times.
  Verdict judge(Evidence& evidence) const;

 private:
  struct Process {
    uint64_t generation = 0;
    bool was_seen = false, knows_time = false;
  };

  void jump_later();
  void look_later();
  void look_at(uint32_t machine, bool is_due);
  bool is_minority(size_t clocks) const;

  World& world_;
  const Plan& plan_;
  Prng dice_;
  std::vector<Process> processes_;
  std::set<uint32_t> wrong_;
  uint64_t jumps_ = 0, looks_ = 0;
  // The guarantee ends if the cluster shrinks to its wrong clocks, or if a node has to guess after a reboot.
  bool was_outvoted_ = false, may_have_guessed_ = false;
  Verdict verdict_{"clocks"};
};

}  // namespace atolldb::sim
