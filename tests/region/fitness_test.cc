// Who is to coordinate, as one node judges by what it hears and is told.

#include "region/core/coordinator/fitness.h"

#include <catch2/catch.hpp>

#include "tests/sim/world.h"
#include "tests/storage/virtual_store.h"

using namespace atolldb;
using region::Hearing;
using region::Trouble;

namespace {
struct Silence final : EventLog {
  void write(LogLevel, std::string_view) override {}
};

// One node of a region, which has heard of all others for a while.
struct Judge {
  explicit Judge(uint32_t nodes = 3, uint32_t w = 2) : topology(make(nodes, w)) {
    state.own.standing = region::Standing::vote;
    state.own.joining = false;
    state.joined_at = Instant{0};
    for (const auto& node : topology.nodes) replicas.push_back(node.number);
    pass(Duration::seconds(10));
  }
  static topology::Topology make(uint32_t nodes, uint32_t w) {
    sim::WorldOptions options;
    options.regions = 1;
    options.nodes = options.n = nodes;
    options.r = options.w = w;
    return sim::make_topology(options);
  }

  // Time goes by, and every node but the silent ones sends heartbeats.
  void pass(Duration duration) {
    for (const Instant until = state.now.monotonic + duration; state.now.monotonic < until;) {
      state.now.monotonic = state.now.monotonic + Duration::millis(100);
      for (const auto& [node, peer] : state.peers.all())
        if (!silent.contains(node)) hear(node);
      state.peers.expire(state.now);
      fitness.refresh();
    }
  }
  void hear(NodeNumber node) {
    region::FrameHeader header;
    header.start = header.random = 1;
    header.vote = true;
    if (state.peers.hear(state.now, node, header) == region::Peers::Heard::came_up)
      fitness.note_return(node, heard.contains(node));
    heard.insert(node);
  }
  void says(uint32_t node, std::vector<std::pair<NodeNumber, Trouble>> troubles) {
    fitness.note_report(replicas[node], Hearing{std::move(troubles)});
    pass(Duration::millis(100));
  }
  region::Members members() const {
    return region::Members({{replicas, topology.regions[0].r, topology.regions[0].w}});
  }
  bool holds(uint32_t node) const { return fitness.holds(members(), {1, replicas[node], 1}); }

  const topology::Topology topology;
  storage::VirtualDisk disk;
  storage::VirtualStore store{disk, {}, 1};
  Silence log;
  // The second node of the list judges.
  region::NodeState state{topology, topology.nodes[1].number, 1, store, log, {}, ""};
  region::Fitness fitness{state, state.peers};
  std::vector<NodeNumber> replicas;
  std::set<NodeNumber> silent, heard;
};
}  // namespace

TEST_CASE("fitness: all hear each other, the first of the list coordinates", "[region]") {
  Judge at;
  CHECK(at.fitness.first(at.members()) == at.replicas[0]);
  CHECK(at.holds(0));
  CHECK(at.fitness.better(at.members()) == at.replicas[0]);  // were it this node that coordinates
  CHECK(at.fitness.report() == Hearing{});
}

TEST_CASE("fitness: a node sends heartbeats and says that it hears nobody, the next one takes over",
          "[region]") {
  Judge at;
  at.says(0, {{at.replicas[1], Trouble::silent}, {at.replicas[2], Trouble::silent}});
  CHECK(at.fitness.first(at.members()) == at.replicas[1]);
  CHECK_FALSE(at.holds(0));
  CHECK(at.fitness.may_take_over(at.members()));
  CHECK(at.fitness.report() == Hearing{{{at.replicas[0], Trouble::apart}}});
}

TEST_CASE("fitness: a coordinator is not heard here, and another replica hears it, it is left alone",
          "[region]") {
  Judge at;
  at.says(2, {});
  at.silent = {at.replicas[0]};
  at.pass(Duration::seconds(2));
  CHECK(at.holds(0));
  CHECK(at.fitness.first(at.members()) == at.replicas[2]);  // it works with both
  at.says(2, {{at.replicas[0], Trouble::silent}});
  CHECK_FALSE(at.holds(0));
  CHECK(at.fitness.first(at.members()) == at.replicas[1]);
}

TEST_CASE("fitness: a node of an earlier version says nothing of others, what is heard here decides",
          "[region]") {
  Judge at;
  at.silent = {at.replicas[0]};
  at.pass(Duration::seconds(2));
  CHECK_FALSE(at.holds(0));
  CHECK(at.fitness.first(at.members()) == at.replicas[1]);
}

TEST_CASE("fitness: a node hears no other, it takes nothing over", "[region]") {
  Judge at;
  at.silent = {at.replicas[0], at.replicas[2]};
  at.pass(Duration::seconds(2));
  CHECK_FALSE(at.fitness.may_take_over(at.members()));
}

TEST_CASE("fitness: a node falls silent again and again, it gets its partitions back later and later",
          "[region]") {
  Judge at;
  const auto until_preferred = [&] {
    at.silent = {at.replicas[0]};
    at.pass(Duration::seconds(2));
    at.silent.clear();
    int64_t seconds = 0;
    for (; at.fitness.better(at.members()) != at.replicas[0] && seconds < 10'000; ++seconds)
      at.pass(Duration::seconds(1));
    return seconds;
  };
  const int64_t first = until_preferred(), second = until_preferred(), third = until_preferred();
  CHECK(first < 60);
  CHECK(second > first);
  CHECK(third > second);
  at.pass(Duration::seconds(2'000));  // all is well for long
  CHECK(until_preferred() == first);
}

TEST_CASE("fitness: a node is catching up with any coordinator, it gets no partition", "[region]") {
  Judge at;
  const auto is_passed_over = [&] {
    at.pass(Duration::millis(100));
    const bool passed_over = at.fitness.first(at.members()) == at.replicas[1];
    CHECK(at.fitness.better(at.members()).has_value() != passed_over);
    return passed_over;
  };
  at.state.peers.find(at.replicas[0])->lagging_partitions = 1;
  CHECK(is_passed_over());
  CHECK(at.fitness.report().catching_up == std::vector{at.replicas[0]});
  CHECK(at.holds(0));  // A coordinator that serves is not deposed for it.
  at.state.peers.find(at.replicas[0])->lagging_partitions = 0;
  CHECK_FALSE(is_passed_over());
  at.fitness.note_report(at.replicas[2], Hearing{.catching_up = {at.replicas[0]}});
  CHECK(is_passed_over());
  at.silent = {at.replicas[2]};
  at.pass(Duration::seconds(2));
  CHECK(at.fitness.is_catching_up(at.replicas[0]));  // The reporter's successors cannot judge yet.
  at.pass(Duration::seconds(3));
  CHECK_FALSE(at.fitness.is_catching_up(at.replicas[0]));
}

TEST_CASE("fitness: only a node that is catching up can coordinate, it takes over", "[region]") {
  Judge at;
  at.state.peers.find(at.replicas[0])->lagging_partitions = 1;
  at.state.peers.find(at.replicas[2])->lagging_partitions = 1;
  at.state.leaving = true;
  at.pass(Duration::millis(100));
  CHECK(at.fitness.first(at.members()) == at.replicas[0]);
}

TEST_CASE("fitness: one node does not hear this one well, all are shown large frames", "[region]") {
  Judge at;
  const auto is_padded = [&](uint32_t to) {
    return !at.fitness.padded(at.replicas[to], at.fitness.report()).padding.empty();
  };
  CHECK(!is_padded(0));
  at.says(2, {{at.state.self, Trouble::shaky}});
  CHECK(is_padded(0));
  CHECK(is_padded(2));
  at.says(2, {{at.replicas[0], Trouble::shaky}});  // that is not about this one
  CHECK(is_padded(0));
  CHECK(is_padded(2));  // or is it the one that has trouble?
  at.says(2, {});
  CHECK(!is_padded(0));
}
