#include "tests/sim/return_runs.h"

#include <algorithm>

#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

struct Missed {
  int values = 0;
  size_t value_bytes = 0;
  uint64_t link_bytes_per_second = 0;  // from each other node to the returned node
};
// Each of these backlogs needs at least ten seconds.
constexpr Missed kSmallBacklog{400, 20'000, 400'000}, kLargeBacklog{4'000, 20'000, 4'000'000};
constexpr Missed kEndlessBacklog{1'000, 20'000, 100'000};  // This backlog needs at least 100 seconds.

// A region in which one node has just been started again, behind slow links and with a large backlog.
class Return : public Stage {
 public:
  Return(const WorldOptions& chosen, const Missed& missed)
      : Stage(chosen),
        returned(static_cast<uint32_t>((chosen.seed + 1) % chosen.nodes)),
        other((returned + 1) % chosen.nodes) {
    world.run_for(Duration::seconds(5));
    share = coordinated_by_returned();
    expect(share > 0, "the node coordinates nothing");
    world.kill(returned, false);
    world.run_for(Duration::seconds(2));
    const Bytes value(missed.value_bytes, 'x');
    for (int i = 0; i < missed.values; ++i) set(other, "missed " + std::to_string(i), value);
    for (uint32_t from = 0; from < world.machines(); ++from)
      if (from != returned) world.slow_down(from, returned, missed.link_bytes_per_second);
    world.start(returned);
  }

  size_t coordinated_by_returned() { return status(returned)["epochs_held"].get<size_t>(); }
  bool is_ready() { return status(returned)["ready"].get<bool>(); }
  bool is_catching_up() { return status(returned)["catching_up"].get<bool>(); }

  // Writes a few keys of all partitions through the machine, and returns the longest latency.
  Duration write_for(uint32_t machine, Duration time) {
    Duration longest;
    for (const Instant end = world.now() + time; world.now() < end;) {
      const Instant began = world.now();
      set(machine, "probe " + std::to_string(dice.below(100)), "value");
      longest = std::max(longest, world.now() - began);
      world.run_for(Duration::millis(10));
    }
    return longest;
  }

  const uint32_t returned, other;
  size_t share = 0;  // the number of partitions that the node coordinated before it was killed
};

WorldOptions many_partitions(uint64_t seed) {
  WorldOptions options = Stage::options(seed, 1, 3);
  options.partitions = 16;
  return options;
}

}  // namespace

void node_returns_far_behind(uint64_t seed) {
  Return at(many_partitions(seed), kSmallBacklog);
  constexpr Duration kLatencyMax = Duration::millis(500);
  expect(at.write_for(at.other, Duration::seconds(6)) < kLatencyMax,
         "a write waits for a node that is catching up");
  expect(at.is_catching_up() && at.coordinated_by_returned() == 0, "a node that is catching up coordinates");
  expect(!at.is_ready(), "a node is ready while it is catching up");
  expect(at.write_for(at.other, Duration::seconds(30)) < kLatencyMax, "a write waits for a handover");
  expect(!at.is_catching_up() && at.coordinated_by_returned() == at.share,
         "a node that has caught up does not get its partitions back");
  expect(at.is_ready(), "a node that has caught up is not ready");

  Return slow(many_partitions(seed), kEndlessBacklog);
  slow.world.run_for(Duration::seconds(80));
  expect(slow.is_catching_up() && slow.is_ready(), "catching up delays readiness for more than a minute");
}

void returned_node_has_clients(uint64_t seed) {
  WorldOptions options = many_partitions(seed);
  options.network.ring_buffer = Duration::seconds(30);  // No lane can pass the bytes in a network's buffers.
  Return at(options, kLargeBacklog);
  expect(at.world.run_until([&] { return at.world.has_vote(at.returned); }, Duration::seconds(5)), "no vote");
  expect(at.write_for(at.returned, Duration::seconds(6)) < Duration::seconds(1),
         "a reply waits behind old updates");
  expect(at.is_catching_up(), "the backlog was too small");
  // One link may have to carry the whole backlog, which takes 20 seconds at the link's full rate.
  expect(at.wait([&] { return !at.is_catching_up(); }, Duration::seconds(20)),
         "the node catches up too slowly");
}

void coordinator_fails_during_return(uint64_t seed) {
  Return at(many_partitions(seed), kSmallBacklog);
  at.world.run_for(Duration::millis(2'500));
  expect(at.is_catching_up(), "the node is not catching up");
  at.world.kill(at.other, false);
  at.world.run_for(Duration::seconds(5));
  expect(at.is_catching_up() && at.coordinated_by_returned() == 0,
         "a failover makes the node count as current");
  expect(at.wait([&] { return at.world.serving() && at.world.equal(); }), "the replicas differ");
  expect(at.wait([&] { return !at.is_catching_up() && at.coordinated_by_returned() >= at.share; }),
         "a node stays without partitions after one of its coordinators has failed");
  at.set(at.returned, "key", "value");
}

}  // namespace atolldb::sim
