// Rows that are gone without a trace (hazard 38): under an intact clock they look like deletes.

#include <algorithm>
#include <catch2/catch.hpp>
#include <set>

#include "crdt/rows/row_key.h"
#include "tests/region/serving.h"
#include "tests/region/world.h"

using namespace atolldb;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using region::Outcome;

namespace {

struct Written {
  static constexpr int kKeys = 100;
  Written() : world(options()) {
    atolldb::testing::start(world);
    // Over and over, until a checkpoint has most of them.
    for (int i = 0; i < kKeys || world.disk(victim).row_keys().size() < kKeys * 3 / 4; ++i) {
      REQUIRE(i < 100 * kKeys);
      REQUIRE(world.set(world.node(0, 0), key(i), Bytes(200, 'v')).outcome == Outcome::done);
    }
    atolldb::testing::require_converged(world);
  }
  static WorldOptions options() {
    WorldOptions options = atolldb::testing::one_region();
    options.memtable_bytes = 16u << 10;
    return options;
  }
  static Bytes key(int i) { return "k" + std::to_string(i % kKeys); }

  // Rows that only the checkpoint has: what they hold is read at the node itself.
  void lose_rows(NodeNumber node, size_t first, size_t count) {
    const std::vector<Bytes> rows = world.disk(node).row_keys();
    for (size_t i = first; i < first + count; ++i) {
      REQUIRE(world.disk(node).lose_row(rows.at(i)));
      lost.emplace_back(crdt::parse_row_key(rows[i])->key.bytes());
    }
  }
  bool has(NodeNumber node, const Bytes& name) {
    region::Request read;
    read.op = region::Op::get;
    read.key = name;
    read.local = true;
    return world.call(node, read).found;
  }
  bool all_have_all() {
    for (const NodeNumber node : world.all())
      for (int i = 0; i < kKeys; ++i)
        if (!has(node, key(i))) return false;
    return true;
  }
  // Nobody had to give up its vote for it.
  bool all_voted_on() {
    return std::ranges::none_of(world.lines(), [](const std::string& line) {
      return line.find("fetched again") != std::string::npos ||
             line.find("standing=lost") != std::string::npos;
    });
  }
  bool noticed() const {
    return std::ranges::any_of(world.lines(), [](const std::string& line) {
      return line.find("rows are damaged, missing, or older than what was written") != std::string::npos;
    });
  }

  World world;
  const NodeNumber victim = world.node(0, 1);
  std::vector<Bytes> lost;
};

}  // namespace

TEST_CASE("scrub: rows are gone when a node starts, nobody asks for them and they return (hazard 38)",
          "[region]") {
  Written at;
  at.world.kill(at.victim);
  at.lose_rows(at.victim, 0, 3);
  at.world.start(at.victim);
  REQUIRE(at.world.run_until([&] { return at.noticed(); }));
  REQUIRE(at.world.run_until([&] { return at.world.serving() && at.all_have_all(); }));
  atolldb::testing::require_converged(at.world);
  CHECK(at.all_voted_on());
}

// Its rounds are hours apart. Whoever it tells of its rows takes what is not there for deleted.
TEST_CASE("scrub: rows go while a node runs, an exchange does not pass that on (hazard 38)", "[region]") {
  Written at;
  at.world.run_for(Duration::seconds(10));
  at.lose_rows(at.victim, 0, 3);
  at.world.run_for(Duration::seconds(10));
  REQUIRE_FALSE(at.noticed());
  REQUIRE_FALSE(at.has(at.victim, at.lost.front()));
  const NodeNumber empty = at.world.node(0, 2);
  at.world.cut(empty, at.world.node(0, 0));  // it fetches all rows from the victim
  at.world.kill(empty);
  at.world.wipe(empty);
  at.world.start(empty);
  REQUIRE(at.world.run_until([&] { return at.noticed(); }));
  at.world.heal();
  REQUIRE(at.world.run_until([&] { return at.world.serving() && at.all_have_all(); }));
  atolldb::testing::require_converged(at.world);
}

// What it tells others of the row that its update replaces is wrong then, and their digests are to stay
// right.
TEST_CASE("scrub: a coordinator has lost a row, a SET goes over it, all leaves are right again (hazard 38)",
          "[region]") {
  Written at;
  at.world.run_for(Duration::seconds(10));
  std::set<NodeNumber> coordinators;
  for (const Bytes& row : at.world.disk(at.world.node(0, 0)).row_keys()) {
    const Bytes name(crdt::parse_row_key(row)->key.bytes());
    const NodeNumber coordinator = at.world.get(at.world.node(0, 0), name).coordinator;
    if (!at.world.disk(coordinator).lose_row(row)) continue;
    coordinators.insert(coordinator);
    REQUIRE(at.world.set(coordinator, name, "over it").outcome == Outcome::done);
  }
  REQUIRE(coordinators.size() > 1);
  for (const NodeNumber node : at.world.all()) at.world.kill(node);
  at.world.start_all();  // each looks at its rows then
  REQUIRE(at.world.run_until([&] { return at.noticed(); }));
  const auto are_right = [&](NodeNumber node) {
    return at.world.report(node, region::Op::status).find("\"leaves_missing\":0") != std::string::npos;
  };
  REQUIRE(
      at.world.run_until([&] { return at.world.serving() && std::ranges::all_of(at.world.all(), are_right); },
                         Duration::seconds(120)));
  atolldb::testing::require_converged(at.world);
  CHECK(at.all_voted_on());
}

// The same follows if only the coordinator had a wrong row, and its followers took its word for it.
TEST_CASE("scrub: a SET has made the digests of all replicas wrong, the report ends (hazard 38)",
          "[region]") {
  Written at;
  World& world = at.world;
  world.run_for(Duration::seconds(10));
  const auto lose_everywhere = [&](const Bytes& row) {
    return std::ranges::all_of(world.all(),
                               [&](NodeNumber node) { return world.disk(node).lose_row(row); }) &&
           std::ranges::none_of(world.all(), [&](NodeNumber node) {
             return at.has(node, Bytes(crdt::parse_row_key(row)->key.bytes()));
           });
  };
  const std::vector<Bytes> rows = world.disk(at.victim).row_keys();
  const auto row = std::ranges::find_if(rows, lose_everywhere);
  REQUIRE(row != rows.end());
  const Bytes name(crdt::parse_row_key(*row)->key.bytes());
  REQUIRE(world.set(at.victim, name, "over it").outcome == Outcome::done);
  for (int i = 0; i < 300; ++i)  // until a checkpoint has the digests
    REQUIRE(world.set(at.victim, "filler" + std::to_string(i), Bytes(200, 'f')).outcome == Outcome::done);
  for (const NodeNumber node : world.all()) world.kill(node, false);
  const NodeNumber late = world.node(0, 2);
  for (const NodeNumber node : world.all())
    if (node != late) world.start(node);
  const auto is_right = [&](NodeNumber node) {
    return world.report(node, region::Op::status).find("\"leaves_missing\":0") != std::string::npos;
  };
  REQUIRE(world.run_until([&] { return at.noticed(); }));
  world.run_for(Duration::seconds(20));
  CHECK_FALSE(is_right(at.victim));  // the replica that is down may have better rows
  world.start(late);
  world.run_for(Duration::seconds(60));
  CHECK(std::ranges::all_of(world.all(), is_right));
  atolldb::testing::require_converged(world);
  CHECK(world.get(late, name).value == "over it");
}

// The power fails, and each disk had acknowledged pages that it did not keep.
TEST_CASE("scrub: every replica has lost other rows of one partition, all return (hazard 38)", "[region]") {
  Written at;
  for (const NodeNumber node : at.world.all()) at.world.kill(node, false);
  for (uint32_t i = 0; i < 3; ++i) at.lose_rows(at.world.node(0, i), 3 * i, 3);
  at.world.start_all();
  REQUIRE(at.world.run_until([&] { return at.world.serving() && at.all_have_all(); }, Duration::seconds(60)));
  atolldb::testing::require_converged(at.world);
  CHECK(at.all_voted_on());
}

TEST_CASE("scrub: rows are gone and nobody else has them, the node serves the others", "[region]") {
  WorldOptions options = atolldb::testing::one_region();
  options.nodes = options.n = options.r = options.w = 1;
  options.memtable_bytes = 16u << 10;
  World world(options);
  atolldb::testing::start(world);
  const NodeNumber alone = world.node(0, 0);
  for (int i = 0; i < 300; ++i)
    REQUIRE(world.set(alone, "k" + std::to_string(i), Bytes(200, 'v')).outcome == Outcome::done);
  world.kill(alone);
  const std::vector<Bytes> rows = world.disk(alone).row_keys();
  const Bytes lost(crdt::parse_row_key(rows.at(0))->key.bytes()),
      other(crdt::parse_row_key(rows.at(1))->key.bytes());
  REQUIRE(world.disk(alone).lose_row(rows[0]));
  REQUIRE(world.disk(alone).damage_row(rows.at(2)));
  world.start(alone);
  REQUIRE(world.run_until([&] { return world.get(alone, other).found; }));
  world.run_for(Duration::seconds(20));
  CHECK_FALSE(world.fatal(alone));
  CHECK(world.get(alone, other).found);
  CHECK(std::ranges::any_of(world.lines(), [](const std::string& line) {
    return line.find("rows are damaged, missing, or older") != std::string::npos;
  }));
  // The report of the missing row ends with the next write there. The unreadable row is still reported.
  const auto reports = [&](int leaves) {
    return world.report(alone, region::Op::status).find("\"leaves_missing\":" + std::to_string(leaves)) !=
           std::string::npos;
  };
  REQUIRE(reports(2));
  REQUIRE(world.set(alone, lost, "again").outcome == Outcome::done);
  world.run_for(Duration::seconds(5));
  CHECK(reports(1));
}
