#pragma once
// Where a canary is looked for, and what came of it.

#include <cstdint>
#include <string>
#include <vector>

#include "crdt/base/canary.h"
#include "tests/sim/scenario.h"

namespace atolldb::canaries {

// The place of a hunt is one of these:
// - "everything": the simulator without a scenario (tests/sim/swarm.h). "twice" runs each seed twice (G13).
// - "caches": sim::draw_cache_swarm().
// - "model": histories of replicas against the oracle (tests/crdt/random_history.h).
// - "list model": histories of a list that several regions replace (tests/crdt/list_history.h).
// - "fence model": histories of fences (tests/crdt/key_fence_history.h).
// - "merge model": histories of concurrent scores and TTLs (tests/crdt/merge_history.h).
// - "stream model": histories of a stream and its consumer group (tests/crdt/stream_history.h).
// - "disk", "disk errors", "disk damage": lives of stores on virtual disks (tests/storage/lives.h).
// - "pubsub" and "pubsub: woken": the runs of tests/sim/pubsub/run.h.
// - A name with a colon, such as "fold: restore": a scripted run of tests/sim.
// - A scenario of tests/sim/scenarios or tests/canaries/scenarios; some have faults in an order of their own.
struct Hunt {
  const char* canary;
  const char* where;
  uint64_t first, last;  // seeds
  const char* bug = "";
};

inline constexpr Hunt kHunts[] = {
#include "tests/canaries/hunts.def"
};

// Who caught it, and what was said. Empty: nobody.
struct Catch {
  std::string checker, what;
};

// One run of that seed with the canary; an empty name is the program as it is. Throws std::runtime_error
// where there is no such scenario.
Catch hunt(const char* canary, const std::string& where, uint64_t seed);

// The names of all that may catch one.
std::vector<std::string> checkers();

}  // namespace atolldb::canaries
