// How a node leaves its cluster: it refuses its clients and drains, and the others wait for that.

#include "region/node/departures.h"

#include <catch2/catch.hpp>

#include "region/node/engine.h"
#include "tests/storage/virtual_store.h"
#include "tests/topology/small_topology.h"

namespace atolldb::node {
namespace {

using topology::Revision;
using topology::testing::one_region;

class NoLog final : public EventLog {
 public:
  void write(LogLevel, std::string_view) override {}
};

// The first of three nodes. The third is in the topology file no more, and its partitions are on their way.
struct Rig {
  Rig() {
    for (auto& [number, peer] : state.peers.all()) peer.up = true;
  }
  void pass(int seconds) { state.now.monotonic = state.now.monotonic + Duration::seconds(seconds); }

  storage::VirtualDisk disk;
  storage::VirtualStore store{disk, {}, 1};
  NoLog log;
  const Revision revision = *topology::next_revision(one_region("---", 2), one_region("--", 2), true);
  region::NodeState state{revision, NodeNumber{1}, 1, store, log, {}, ""};
  Departures departures{state};
};

TEST_CASE("departures: node that leaves takes requests still, awaited until it drains", "[region]") {
  Rig rig;
  CHECK(rig.departures.keep_waiting(5));
  rig.state.peers.find(NodeNumber{3})->leaving = true;
  CHECK_FALSE(rig.departures.keep_waiting(5));
}

TEST_CASE("departures: node that leaves hangs, awaited for ten seconds from the last partition on",
          "[region]") {
  Rig rig;
  CHECK(rig.departures.keep_waiting(5));
  rig.pass(9);
  CHECK(rig.departures.keep_waiting(6));
  rig.pass(9);
  CHECK(rig.departures.keep_waiting(6));
  rig.pass(1);
  CHECK_FALSE(rig.departures.keep_waiting(6));
}

TEST_CASE("departures: node that leaves gives a long notice, awaited for all of it", "[region]") {
  Rig rig;
  rig.state.peers.find(NodeNumber{3})->gives_notice = true;
  CHECK(rig.departures.keep_waiting(5));
  rig.pass(60);
  CHECK(rig.departures.keep_waiting(5));
}

TEST_CASE("departures: a later removal has as many partitions, awaited again", "[region]") {
  Rig rig;
  CHECK(rig.departures.keep_waiting(5));
  rig.pass(60);
  ++rig.state.revision.number;
  CHECK(rig.departures.keep_waiting(5));
}

TEST_CASE("departures: node that leaves is down, not awaited", "[region]") {
  Rig rig;
  rig.state.peers.find(NodeNumber{3})->up = false;
  CHECK_FALSE(rig.departures.keep_waiting(5));
}

// A node by itself, and what it answers.
struct Leaver {
  Leaver() { REQUIRE(engine.start(now)); }
  region::Response ask(region::Op op) {
    region::Request request;
    request.op = op;
    request.key = Key("k");
    engine.handle_request(now, {"client"}, *region::Access().admit({}, request));
    output = engine.take_output();
    REQUIRE(output.replies.size() == 1);
    return output.replies.front().response;
  }

  storage::VirtualDisk disk;
  storage::VirtualStore store{disk, {}, 1};
  NoLog log;
  Now now{{0}, 1'800'000'000'000};
  Engine engine{{NodeNumber{3}, 1, {}, ""}, one_region("---", 2), store, log};
  Output output;
};

TEST_CASE("engine: told that its node has left, keeps that, refuses keys at once and drains", "[region]") {
  Leaver node;
  Revision next = *topology::next_revision(one_region("---", 2), one_region("--", 2), true);
  next = topology::settled_revision(next);
  REQUIRE(node.engine.handle_revision(node.now, next));
  const region::Response refused = node.ask(region::Op::get);
  REQUIRE(node.output.revision);
  CHECK(node.output.revision->has_left(NodeNumber{3}));
  CHECK_FALSE(node.output.fatal);
  CHECK(refused.outcome == region::Outcome::rejected);
  CHECK(refused.code == Errc::unavailable);
  CHECK(refused.message.find("has left the cluster") != std::string::npos);
  CHECK(node.ask(region::Op::ping).outcome == region::Outcome::done);
  node.now.monotonic = node.now.monotonic + Duration::seconds(1);
  node.engine.handle_tick(node.now);
  CHECK(node.engine.drained());
}

TEST_CASE("engine: full disk takes no topology file, goes on and takes it when it is told again",
          "[region]") {
  storage::VirtualDisk disk;
  storage::VirtualStore store{disk, {}, 1};
  NoLog log;
  Now now{{0}, 1'800'000'000'000};
  bool full = true;
  EngineConfig config{NodeNumber{1}, 1, {}, ""};
  config.host.keep_file = [&](const Revision&) { return full ? Status(Errc::full, "no space") : ok(); };
  Engine engine{config, one_region("---", 2), store, log};
  REQUIRE(engine.start(now));
  const Revision next = *topology::next_revision(one_region("---", 2), one_region("----", 2), true);
  CHECK(engine.handle_revision(now, next).error().code == Errc::full);
  const Output refused = engine.take_output();
  CHECK_FALSE(refused.revision);
  CHECK_FALSE(refused.fatal);
  full = false;
  REQUIRE(engine.handle_revision(now, next));
  CHECK(engine.take_output().revision);
}

TEST_CASE("engine: file that never had its node, refused", "[region]") {
  Leaver node;
  Revision other(one_region("--", 2));
  other.number = 1;
  const Status taken = node.engine.handle_revision(node.now, other);
  REQUIRE_FALSE(taken);
  CHECK(taken.error().code == Errc::refused);
  CHECK_FALSE(node.engine.drained());
}

}  // namespace
}  // namespace atolldb::node
