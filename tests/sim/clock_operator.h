#pragma once
// An operator who follows the advice of `atoll status` when a rebooted node waits for the time (rule 67). The
// operator corrects the clocks, and runs `atoll node repair-time`. The checker of G2 thus needs no exception.

#include <vector>

#include "tests/sim/world.h"

namespace atolldb::sim {

class ClockOperator {
 public:
  // Does nothing unless the nodes wait for clocks.
  explicit ClockOperator(World& world);

 private:
  struct Process {
    uint64_t generation = 0;
    uint32_t looks = 0;
    bool knows_time = false;
  };

  void look_later();
  void look_at(uint32_t machine);

  World& world_;
  std::vector<Process> processes_;
};

}  // namespace atolldb::sim
