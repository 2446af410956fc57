// A node handles one event at a time. If it passes many entries of its store for one event, all requests wait
// behind a large or deleted key. Scenarios with small stores use small steps (WorldOptions::walked_max), so
// that a walk which ignores its steps stands out.

#include <algorithm>

#include "tests/sim/checkers/checker.h"

namespace atolldb::sim {

Verdict check_turns(const Evidence& e) {
  // A tick takes one step of several kinds of work, and a frame has several messages.
  constexpr uint64_t kStepsMax = 32;
  // An event may also merge hundreds of waiting updates, each of which passes a few entries. The size of such
  // a batch does not shrink with the steps.
  constexpr uint64_t kPassedByBatch = 1024;
  const uint64_t passed_max = std::max(kStepsMax * e.walked_max, kPassedByBatch);
  Verdict verdict{"turns"};
  verdict.judged = e.longest_turn.passed > 0 ? 1 : 0;
  if (e.longest_turn.passed > passed_max)
    verdict.fail("node " + e.longest_turn.node + " passes " + std::to_string(e.longest_turn.passed) +
                 " entries of its store for " + e.longest_turn.event + ", expected at most " +
                 std::to_string(passed_max));
  return verdict;
}

}  // namespace atolldb::sim
