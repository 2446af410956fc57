#include "tests/sim/trail_runs.h"

#include <algorithm>
#include <set>

#include "region/core/formats/message.h"
#include "region/services/audit/trail.h"
#include "region/services/peer_port.h"
#include "tests/sim/stage.h"
#include "wan/core/message.h"

namespace atolldb::sim {
namespace {

class TrailStage : public Stage {
 public:
  TrailStage(uint64_t seed, uint32_t regions, uint32_t nodes) : Stage(options(seed, regions, nodes)) {}

  void record(uint32_t machine, const std::string& user) {
    world.trail(machine).record(audit::Kind::users, {user}, "changed a user");
  }
  size_t count(uint32_t machine, const audit::Query& query) {
    return world.trail(machine).find(query).events.size();
  }
  void expect_equal_trails(const std::string& when) {
    const auto are_equal = [this] {
      std::set<audit::EventSet::Hashes> found;
      for (uint32_t i = 0; i < world.machines(); ++i)
        if (world.running(i)) found.insert(world.trail(i).events().hashes());
      return found.size() == 1;
    };
    expect(world.run_until(are_equal, Duration::seconds(20)), "the trails differ " + when);
  }
};

void flood_trail_during_cut(uint64_t seed) {
  TrailStage stage(seed, 2, 1);
  stage.world.cut(0, 1);
  stage.record(0, "quiet");
  stage.world.run_for(Duration::seconds(3));
  for (uint32_t i = 0; i < audit::EventSet::kEventsOfKindMax + 10; ++i) stage.record(i % 2, "flood");
  stage.world.run_for(Duration::seconds(1));
  stage.world.join(0, 1);
  stage.expect_equal_trails("after a flood");
  expect(stage.count(1, {.kinds = {audit::Kind::users}}) == audit::EventSet::kEventsOfKindMax,
         "the flooded kind is not exactly full");
  expect(stage.count(1, {.user = "quiet"}) == 1, "a flood has pushed out the event of another user");
}

// No push crosses the broken link, so the node between its ends has to pass the events on.
void pass_events_around_link(uint64_t seed) {
  TrailStage stage(seed, 1, 3);
  stage.world.cut(0, 2);
  stage.world.run_for(Duration::seconds(15));
  stage.record(0, "anna");
  stage.expect_equal_trails("beside a broken link");
  stage.world.trail(0).record({.id = 7, .kind = audit::Kind::topology});
  stage.world.trail(2).record({.id = 7, .kind = audit::Kind::topology, .actor = {"ben"}});
  stage.expect_equal_trails("after two records of one revision");
  expect(stage.count(0, {.user = "ben"}) == 1, "a change of the topology has lost its user");
}

void record_failover_once(uint64_t seed) {
  TrailStage stage(seed, 2, 3);
  const auto victim = static_cast<uint32_t>(stage.dice.below(3));
  stage.world.kill(victim, seed % 2 == 0);
  stage.world.run_for(Duration::seconds(10));
  stage.world.start(victim);
  stage.world.run_for(Duration::seconds(10));
  stage.expect_equal_trails("after a restart");
  const size_t found = stage.count(victim, {.kinds = {audit::Kind::failover}});
  expect(found == 2,
         "found " + std::to_string(found) + " events of a failover, expected the failure and the return");
}

// A crash loses the node's whole trail. Only events that no other node has may go with it.
void keep_events_during_faults(uint64_t seed) {
  TrailStage stage(seed, 2, 2);
  World& world = stage.world;
  const auto any = [&] { return static_cast<uint32_t>(stage.dice.below(world.machines())); };
  std::set<std::pair<uint32_t, uint32_t>> cuts;
  std::set<uint64_t> survivors;
  for (int round = 0; round < 6; ++round) {
    if (const uint32_t from = any(), to = any(); from != to && cuts.emplace(from, to).second)
      world.cut(from, to, false);
    for (uint32_t i = 0; i < world.machines(); ++i) stage.record(i, "anna");
    world.run_for(Duration::millis(static_cast<int64_t>(stage.dice.below(2'000))));
    const uint32_t victim = any();
    world.kill(victim, true);
    world.start(victim);
  }
  for (uint32_t i = 0; i < world.machines(); ++i)
    for (const auto& [id, entry] : world.trail(i).events().entries()) survivors.insert(id);
  for (const auto& [from, to] : cuts) world.join(from, to, false);
  stage.expect_equal_trails("after the faults");
  for (const uint64_t id : survivors)
    expect(world.trail(0).events().entries().contains(id), "an event that survived the faults is lost");
}

}  // namespace

std::optional<std::string> run_trail(std::string_view name, uint64_t seed) {
  constexpr std::array<void (*)(uint64_t), kTrailRuns.size()> kRuns{
      flood_trail_during_cut, pass_events_around_link, record_failover_once, keep_events_during_faults};
  for (size_t i = 0; i < kRuns.size(); ++i)
    if (name == kTrailRuns[i]) return what_fails([&] { kRuns[i](seed); });
  return "there is no run named " + std::string(name);
}

}  // namespace atolldb::sim
