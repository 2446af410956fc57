// Tells the nodes of a World about their slow links.

#include <utility>

#include "tests/sim/world.h"
#include "tests/sim/world_process.h"

namespace atolldb::sim {

void World::slow_down(uint32_t from, uint32_t to, uint64_t bytes_per_second) {
  network_.set_rate(from, to, bytes_per_second);
  if (!std::exchange(has_slow_links_, true)) look_at_links();
}

// Both ends hear of a transfer that takes long, as they do from the daemon's transports.
void World::look_at_links() {
  constexpr Duration kEvery = Duration::millis(200);
  for (uint32_t from = 0; from < slots(); ++from)
    for (uint32_t to = 0; to < slots(); ++to) {
      const auto waited = network_.backlog(now_, from, to);
      if (!waited || *waited < kEvery || !serves(from) || !serves(to)) continue;
      machines_[from].process->engine.handle_backlog(now_for(from), node(to), *waited);
      machines_[to].process->engine.handle_unread(now_for(to), node(from));
      if (const Duration in_lanes = network_.waited_in_lanes(now_, from, to); in_lanes > Duration{})
        machines_[to].process->engine.handle_backlog(now_for(to), node(from), in_lanes);
    }
  at(now_ + kEvery, [this] { look_at_links(); });
}

}  // namespace atolldb::sim
