#include "tests/sim/delay_runs.h"

#include <algorithm>
#include <array>
#include <vector>

#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

WorldOptions idle_region(uint64_t seed, uint32_t nodes, uint32_t replicas) {
  WorldOptions options = Stage::options(seed, 1, replicas);
  options.nodes = options.zones = nodes;
  options.partitions = 16;
  options.are_loops_idle = true;
  return options;
}

class DelayStage : public Stage {
 public:
  explicit DelayStage(const WorldOptions& chosen) : Stage(chosen) {
    world.run_for(Duration::seconds(8));
    for (uint32_t machine = 0; machine < world.machines(); ++machine)
      shares.push_back(coordinated_by(machine));
    world.on_line = [this](Instant, uint32_t machine, LogLevel, std::string_view line) {
      trace(world.name(machine) + ": " + std::string(line));
      elections += line.starts_with("coordinates ") ? 1 : 0;
      verdicts += line.starts_with("this node's links are slow") ? 1 : 0;
    };
  }

  size_t coordinated_by(uint32_t machine) { return status(machine)["epochs_held"].get<size_t>(); }
  void delay(uint32_t machine, int64_t round_trip_ms) {
    world.network().clog(machine, Duration::micros(round_trip_ms * 500));
  }
  // Sends writes at a fixed rate, without waiting for their replies.
  void load(uint32_t machine, Duration time, Duration pause, size_t value_bytes = 10) {
    for (const Instant end = world.now() + time; world.now() < end; world.run_for(pause))
      world.request(machine, {.op = region::Op::set, .key = some_key(), .value = Bytes(value_bytes, 'x')},
                    [](const region::Response*) {});
  }
  // Writes and reads keys of all partitions, and returns the longest latency.
  Duration longest_request(uint32_t machine) {
    Duration longest;
    for (int i = 0; i < 200; ++i) {
      const Instant began = world.now();
      call(machine, {.op = i % 4 == 0 ? region::Op::set : region::Op::get, .key = some_key()});
      longest = std::max(longest, world.now() - began);
      world.run_for(Duration::millis(20));
    }
    return longest;
  }
  void expect_calm(const std::string& cause) const {
    expect(verdicts == 0 && elections == 0, "partitions move because of " + cause);
  }

  std::vector<size_t> shares;  // how many partitions each machine has coordinated at first
  size_t elections = 0, verdicts = 0;

 private:
  Bytes some_key() { return "key " + std::to_string(dice.below(1'000)); }
};

WorldOptions three_sites(uint64_t seed, int64_t round_trip_ms) {
  WorldOptions options = idle_region(seed, 3, 3);
  options.stretched = options.by_slots = true;
  const Duration far = Duration::micros(round_trip_ms * 500), near = Duration::millis(5);
  options.network.site_delays = {{{}, far, far}, {far, {}, near}, {far, near, {}}};
  return options;
}

}  // namespace

void slow_nodes_hand_over(uint64_t seed) {
  struct Layout {
    uint32_t nodes, replicas, slow;
    int64_t round_trip_ms;
  };
  constexpr std::array<Layout, 4> kLayouts{
      {{3, 3, 1, 600}, {5, 5, 2, 300}, {5, 3, 1, 150}, {3, 3, 1, 1'500}}};
  for (const Layout& layout : kLayouts) {
    DelayStage at(idle_region(seed, layout.nodes, layout.replicas));
    const uint32_t healthy = layout.nodes - 1;
    // A sudden delay would be a silence, after which the other nodes hold elections anyway.
    for (int64_t step = 1; step <= 5; ++step) {
      for (uint32_t slow = 0; slow < layout.slow; ++slow) at.delay(slow, layout.round_trip_ms * step / 5);
      at.world.run_for(Duration::millis(500));
    }
    at.load(healthy, Duration::seconds(28), Duration::millis(20));
    size_t moved = 0;
    for (uint32_t slow = 0; slow < layout.slow; ++slow) {
      expect(at.coordinated_by(slow) == 0, "a slow node keeps its partitions");
      expect(at.status(slow)["slow"].get<bool>(), "a slow node does not report its delay");
      moved += at.shares[slow];
    }
    expect(at.longest_request(healthy) < Duration::millis(75), "a request waits for a slow node");
    // A partition may pass through a slow node whose verdict has not arrived yet.
    const size_t elections = at.elections;
    expect(at.verdicts == layout.slow && elections <= moved * layout.slow, "partitions move needlessly");

    for (uint32_t slow = 0; slow < layout.slow; ++slow) at.delay(slow, 0);
    at.world.run_for(Duration::seconds(25));
    expect(at.elections == elections, "a node takes its partitions back without probation");
    at.world.run_for(Duration::seconds(15));
    for (uint32_t machine = 0; machine < layout.nodes; ++machine)
      expect(at.coordinated_by(machine) == at.shares[machine], "a recovered node stays without partitions");
  }

  DelayStage sites(three_sites(seed, 100));
  sites.delay(0, 500);
  sites.world.run_for(Duration::seconds(25));
  expect(sites.shares[0] > 0 && sites.coordinated_by(0) == 0, "a slow node at home keeps its partitions");
}

void delay_comes_and_goes(uint64_t seed) {
  DelayStage at(idle_region(seed, 3, 3));
  for (int round = 0; round < 6; ++round) {
    at.delay(0, 400);
    at.world.run_for(Duration::seconds(20));
    at.delay(0, 0);
    at.world.run_for(Duration::seconds(45));
  }
  expect(at.verdicts == 2 && at.elections == at.shares[0] * 3, "partitions follow a flapping link");
  expect(at.wait([&] { return at.coordinated_by(0) == at.shares[0]; }), "the probation does not end");
}

void other_delays_move_nothing(uint64_t seed) {
  constexpr Duration kLong = Duration::seconds(30);
  DelayStage sites(three_sites(seed, 300));
  sites.world.run_for(kLong);
  sites.expect_calm("the distance between sites");

  DelayStage all(idle_region(seed, 3, 3));
  for (uint32_t machine = 0; machine < 3; ++machine) all.delay(machine, 150);
  all.world.run_for(kLong);
  expect(all.status(0)["slow_links"].size() == 2, "slow links are not reported");
  all.expect_calm("a delay of all links");

  WorldOptions options = idle_region(seed, 3, 3);
  options.are_loops_idle = false;
  DelayStage busy(options);
  busy.delay(0, 400);
  busy.world.run_for(kLong);
  busy.expect_calm("busy event loops");

  options = idle_region(seed, 3, 3);
  options.network.ring_buffer = Duration::seconds(30);  // No lane can pass the bytes in a network's buffers.
  DelayStage narrow(options);
  for (const uint32_t other : {1, 2}) {
    narrow.world.slow_down(0, other, 300'000);
    narrow.world.slow_down(other, 0, 300'000);
  }
  narrow.load(0, kLong, Duration::millis(200), 100'000);
  expect(narrow.verdicts == 0, "a node is slow because of large values");
}

}  // namespace atolldb::sim
