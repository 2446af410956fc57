// What a node's log says before it matters: little room on the disk, a clock that is off, silent nodes. Once
// each, whatever lasts.

#include "region/node/health.h"

#include <catch2/catch.hpp>

#include "tests/storage/virtual_store.h"
#include "tests/topology/small_topology.h"

namespace atolldb::node {
namespace {

constexpr uint64_t kGiB = uint64_t{1} << 30;
constexpr uint64_t kWallMs = 1'800'000'000'000;

class Lines final : public EventLog {
 public:
  void write(LogLevel, std::string_view line) override { lines_.emplace_back(line); }
  // Those since the last call.
  std::vector<std::string> take() { return std::exchange(lines_, {}); }

 private:
  std::vector<std::string> lines_;
};

// The first of three nodes; it hears the others.
struct Watching {
  Watching() { pass(1); }
  void pass(int seconds) {
    for (; seconds > 0; --seconds) {
      state.now.monotonic = state.now.monotonic + Duration::seconds(1);
      state.now.wall_ms = kWallMs + static_cast<uint64_t>(state.now.monotonic.ns / 1'000'000 + ahead_ms);
      for (auto& [number, peer] : state.peers.all()) peer.up = !(number == silent);
      state.peers.time().clock_ahead_ms = ahead_ms;
      health.tick();
    }
  }

  const topology::Topology topology = topology::testing::one_region("abc", 3);
  storage::VirtualDisk disk;
  storage::VirtualStore store{disk, {}, 1};
  Lines log;
  region::NodeState state{topology, NodeNumber{1}, 1, store, log, {}, ""};
  DiskSpace space;
  Health health{state, [this] { return space; }, [this](NodeNumber peer) { return unreached != peer; }};
  int64_t ahead_ms = 0;
  std::optional<NodeNumber> silent, unreached;
};

TEST_CASE("health: all is well, nothing is said", "[region]") {
  Watching rig;
  rig.space = {1000 * kGiB, 500 * kGiB};
  rig.pass(60);
  CHECK(rig.log.take().empty());
}

TEST_CASE("health: clock two hours ahead, said once and again when it is right", "[region]") {
  Watching rig;
  rig.ahead_ms = 7'200'000;
  rig.pass(60);
  const auto lines = rig.log.take();
  REQUIRE(lines.size() == 1);
  CHECK_THAT(lines[0], Catch::Contains("the clock differs") && Catch::Contains("ahead_seconds=7200 "));
  rig.ahead_ms = 0;
  rig.pass(60);
  CHECK(rig.log.take() == std::vector<std::string>{"the clock agrees with those of other nodes again"});
}

TEST_CASE("health: silent node, named once it has lasted", "[region]") {
  Watching rig;
  rig.silent = NodeNumber{3};
  rig.pass(5);
  CHECK(rig.log.take().empty());
  rig.pass(60);
  CHECK(rig.log.take() == std::vector<std::string>{"nodes are silent peers=eu-3 seconds=10"});
  rig.silent.reset();
  rig.pass(1);
  CHECK(rig.log.take() == std::vector<std::string>{"nodes are heard again peers=eu-3"});
}

TEST_CASE("health: disk that fills, said whenever half of the rest is gone", "[region]") {
  Watching rig;
  std::vector<uint64_t> said_at;
  for (uint64_t free = 40; free > 0; --free) {
    rig.space = {1000 * kGiB, free * kGiB};
    rig.pass(2);
    if (!rig.log.take().empty()) said_at.push_back(free);
  }
  CHECK(said_at == std::vector<uint64_t>{19, 9, 4, 2, 1});
  for (const uint64_t free : {19, 20, 21, 19, 22}) {
    rig.space.free_bytes = free * kGiB;
    rig.pass(1);
  }
  CHECK(rig.log.take().empty());
  rig.space.free_bytes = 30 * kGiB;
  rig.pass(1);
  CHECK_THAT(rig.log.take().at(0), Catch::StartsWith("the disk has room again"));
}

TEST_CASE("health: a small disk, a tenth of it is little; one that says nothing, enough", "[region]") {
  CHECK(disk_shortage({10 * kGiB, 2 * kGiB}) == 0);
  CHECK(disk_shortage({10 * kGiB, kGiB - 1}) == 1);
  CHECK(disk_shortage({10 * kGiB, 0}) > 20);
  CHECK(disk_shortage({}) == 0);
}

TEST_CASE("health: nothing arrives at a peer, since when is known over new connections", "[region]") {
  Watching rig;
  const NodeNumber peer{2}, other{3};
  rig.unreached = peer;
  rig.pass(8);
  rig.unreached.reset();  // a new connection, until the peer says that it hears nothing
  rig.pass(3);
  CHECK(rig.health.unreached_for(peer) == Duration{});
  rig.unreached = peer;
  rig.pass(5);
  CHECK(rig.health.unreached_for(peer) == Duration::seconds(15));
  CHECK(rig.health.unreached_for(other) == Duration{});
  rig.unreached.reset();
  rig.pass(60);
  rig.unreached = peer;
  rig.pass(2);
  CHECK(rig.health.unreached_for(peer) == Duration::seconds(1));
}

}  // namespace
}  // namespace atolldb::node
