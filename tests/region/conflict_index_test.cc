// The index of conflicts in whole clusters: it has what concurrent writes left, and nothing else.

#include <algorithm>
#include <catch2/catch.hpp>

#include "crdt/base/big_endian.h"
#include "crdt/encoding/codec.h"
#include "region/core/formats/message.h"
#include "region/request/request_conflict.h"
#include "tests/region/conditional.h"
#include "tests/region/coordinator_rig.h"
#include "tests/region/frames.h"
#include "tests/region/serving.h"

using namespace atolldb;
using atolldb::testing::coordinates;
using atolldb::testing::has;
using atolldb::testing::kEu;
using atolldb::testing::kUs;
using atolldb::testing::require_converged;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using region::ConflictEntry;
using region::Op;
using region::Outcome;

namespace {

struct Listed {
  bool whole = true;
  std::vector<ConflictEntry> entries;
  size_t count(bool lost) const {
    return static_cast<size_t>(
        std::count_if(entries.begin(), entries.end(), [&](const auto& one) { return one.lost == lost; }));
  }
};

Listed list(World& world, NodeNumber node) {
  Listed out;
  Bytes place;
  do {
    region::Request request;
    request.op = Op::conflicts;
    if (!place.empty()) request.args = {place};
    const auto page = world.call(node, std::move(request));
    REQUIRE(page.outcome == Outcome::done);
    out.whole = out.whole && page.found;
    for (const Bytes& value : page.values) {
      auto entry = region::decode_conflict(value);
      REQUIRE(entry);
      out.entries.push_back(std::move(*entry));
    }
    place = page.value;
  } while (!place.empty());
  return out;
}

// Every region comes to list so many.
void require_listed(World& world, size_t open, size_t lost) {
  for (const uint32_t region : {0u, 1u}) {
    const bool settled = world.run_until(
        [&] {
          const Listed now = list(world, world.node(region, 1));
          return now.whole && now.count(false) == open && now.count(true) == lost;
        },
        Duration::seconds(20));
    const Listed now = list(world, world.node(region, 1));
    INFO("region " << region << ": " << now.count(false) << " open, " << now.count(true) << " lost, whole "
                   << now.whole);
    REQUIRE(settled);
  }
}

struct TwoRegions {
  explicit TwoRegions(uint32_t partitions = 4) : world(options(partitions)) { start(world); }
  static WorldOptions options(uint32_t partitions) {
    WorldOptions out;
    out.regions = 2;
    out.partitions = partitions;
    return out;
  }
  // `count` keys get a value in each region at the same time.
  void write_on_both_sides(int count) {
    require_converged(world);
    world.cut_regions(kEu, kUs);
    for (int i = 0; i < count; ++i) {
      const Bytes key = "k" + std::to_string(i);
      REQUIRE(world.set(world.node(0, 0), key, "of eu").outcome == Outcome::done);
      REQUIRE(world.set(world.node(1, 0), key, "of us").outcome == Outcome::done);
      REQUIRE(world.set(world.node(0, 0), "alone " + key, "of eu").outcome == Outcome::done);
    }
    world.heal();
    require_converged(world);
  }
  World world;
};

}  // namespace

TEST_CASE("conflict index: two regions set the same keys while they are cut, both list each once",
          "[region][wan]") {
  TwoRegions at;
  require_listed(at.world, 0, 0);
  at.write_on_both_sides(20);
  require_listed(at.world, 20, 0);
  const Listed listed = list(at.world, at.world.node(0, 0));
  for (const ConflictEntry& entry : listed.entries) {
    CHECK(entry.key.starts_with("k"));
    CHECK((entry.value == "of eu") != (entry.shown == "of eu"));
    CHECK(entry.wall_ms > 0);
  }
}

TEST_CASE("conflict index: a conflict is overwritten by one who has not seen it, it counts as lost",
          "[region][wan]") {
  TwoRegions at;
  at.write_on_both_sides(10);
  for (int i = 0; i < 4; ++i)
    REQUIRE(at.world.set(at.world.node(1, 2), "k" + std::to_string(i), "new").outcome == Outcome::done);
  require_converged(at.world);
  require_listed(at.world, 6, 4);
}

TEST_CASE("conflict index: a map with conflicting fields is deleted or expires, none of them stays open",
          "[region][wan]") {
  TwoRegions at;
  const auto open = [&] {  // as /metrics tells it, of all nodes
    int all = 0;
    for (const NodeNumber node : at.world.all()) {
      const std::string report = at.world.report(node, Op::status);
      const std::string name = "\"conflicts_open\":";
      const size_t found = report.find(name);
      REQUIRE(found != std::string::npos);
      all += std::stoi(report.substr(found + name.size()));
    }
    return all;
  };
  const auto write = [&](const char* key, const char* value, uint32_t region) {
    region::Request request;
    request.op = Op::hset;
    request.key = key;
    request.args = {"a", value, "b", value};
    REQUIRE(at.world.call(at.world.node(region, 0), request).outcome == Outcome::done);
  };
  require_converged(at.world);
  at.world.cut_regions(kEu, kUs);
  for (const char* key : {"deleted", "expires"}) {
    write(key, "of eu", 0);
    write(key, "of us", 1);
  }
  at.world.heal();
  require_converged(at.world);
  require_listed(at.world, 4, 0);
  CHECK(open() > 0);
  region::Request request;
  request.op = Op::del;
  request.key = "deleted";
  REQUIRE(at.world.call(at.world.node(0, 1), request).outcome == Outcome::done);
  request = {};
  request.op = Op::expire;
  request.key = "expires";
  request.expiry = {region::Expiry::Kind::in, 1'000};
  REQUIRE(at.world.call(at.world.node(0, 1), request).outcome == Outcome::done);
  CHECK(at.world.run_until([&] { return open() == 0; }, Duration::seconds(60)));
}

TEST_CASE("conflict index: its nodes restart, also after a power cut, nothing is missing", "[region][wan]") {
  TwoRegions at;
  at.write_on_both_sides(10);
  REQUIRE(at.world.set(at.world.node(0, 0), "k0", "new").outcome == Outcome::done);
  require_converged(at.world);
  for (const bool power_cut : {false, true}) {
    for (const NodeNumber node : at.world.all()) at.world.kill(node, power_cut);
    start(at.world);
    require_converged(at.world);
    require_listed(at.world, 9, 1);
  }
}

TEST_CASE("conflict index: a disk is lost, an exchange brings the conflicts and the index is built",
          "[region][wan]") {
  TwoRegions at;
  at.write_on_both_sides(10);
  for (const uint32_t index : {0u, 1u, 2u}) {
    const NodeNumber node = at.world.node(0, index);
    at.world.kill(node);
    at.world.wipe(node);
    at.world.start(node);
    REQUIRE(at.world.run_until([&] { return at.world.serving() && at.world.converged(); }));
  }
  require_listed(at.world, 10, 0);
}

// An update of us is here alone when another node takes over, which writes without having seen it. What this
// node hears first is that the update of us is settled.
TEST_CASE("conflict index: what a new coordinator wrote comes late, its conflicts are listed", "[region]") {
  TwoRegions at(1);
  World& world = at.world;
  const NodeNumber first = coordinates(world, world.node(0, 0));
  const auto appends_are_lost = [&](bool to_the_first) {
    world.loses = [&world, first, to_the_first](NodeNumber from, NodeNumber to, BytesView frame) {
      return world.topology().find(from)->region == kEu && (to == first) == to_the_first &&
             has(frame, region::MessageType::append);
    };
  };
  appends_are_lost(false);
  REQUIRE(world.set(world.node(1, 0), "k", "of us").outcome == Outcome::done);
  world.run_for(Duration::millis(200));
  world.cut_regions(kEu, kUs);
  world.pause(first);
  appends_are_lost(true);
  const NodeNumber other = world.node(0, first == world.node(0, 0) ? 1 : 0);
  REQUIRE(world.run_until([&] { return coordinates(world, other) == other; }));
  REQUIRE(world.set(other, "k", "of eu").outcome == Outcome::done);
  world.resume(first);
  world.heal();
  world.run_for(Duration::seconds(1));
  world.loses = {};
  require_converged(world);
  REQUIRE(world.run_until([&] { return coordinates(world, first) == first; }));  // and lists its own keys
  CHECK(list(world, first).count(false) == 1);
}

TEST_CASE("conflict index: a key whose update has been committed is no longer watched in a later epoch",
          "[region]") {
  atolldb::testing::CoordinatorRig at;
  const auto write_under = [&](uint64_t number, const char* key) {
    const Dot dot{{at.second, 1, 1}, number};
    at.enter(dot, key, region::Verdict::none, {number, at.second, 1});
    return dot;
  };
  const Dot committed = write_under(1, "committed");
  write_under(2, "in flight");
  CHECK(at.partition.conflicts.is_watched("committed"));
  at.partition.mark_committed(committed);
  write_under(3, "other");
  CHECK_FALSE(at.partition.conflicts.is_watched("committed"));
  CHECK(at.partition.conflicts.is_watched("in flight"));
}

TEST_CASE("conflict index: an older program has listed equal values, the upgrade drops that entry",
          "[region]") {
  atolldb::testing::CoordinatorRig at;
  at.enter(at.dot, "k");
  const crdt::RowName place = crdt::string_row();
  const Bytes of_index("c\0\0", 3);
  Bytes entry = of_index, start;
  append_big_endian(entry, at.topology.placement.place("k").hash);
  entry += static_cast<char>(place.tag) + Bytes(place.id.size(), '\0') + "k";
  append_big_endian(start, 1);
  storage::Batch batch;
  const bool has_mask = GENERATE(false, true);
  batch.meta.push_back({of_index, start + (has_mask ? Bytes("\0\0\3", 3) : Bytes("\2"))});
  batch.meta.push_back({entry, Bytes()});
  at.node.journal.commit(std::move(batch));
  at.partition.conflicts.restore(1);
  REQUIRE(at.partition.conflicts.open() == 1);
  at.partition.index_conflicts(1'000);
  CHECK(at.partition.conflicts.is_built(1));
  CHECK(at.partition.conflicts.open() == 0);
}

TEST_CASE("conflict index: a node restarts, only another set of caches has the index built again",
          "[region]") {
  atolldb::testing::CoordinatorRig at;
  at.node.topology.databases = {{.number = 9, .cache_bytes_max = 1U << 20}};
  while (!at.partition.conflicts.is_built(1)) at.partition.index_conflicts(1'000);
  const bool stays_cache = GENERATE(false, true);
  region::ConflictIndex restarted(at.store, stays_cache ? at.node.topology : at.topology,
                                  at.partition.data());
  restarted.restore(1);
  CHECK(restarted.whole() == stays_cache);
}

// Only a total's first increment takes the long path in the other region.
TEST_CASE("conflict index: increments of another region meet a text or a set, both regions list them",
          "[region][wan]") {
  TwoRegions at(1);
  World& world = at.world;
  REQUIRE(world.add(world.node(1, 0), "counter", 1).outcome == Outcome::done);
  require_converged(world);
  world.cut_regions(kEu, kUs);
  REQUIRE(world.set(world.node(0, 0), "text", "of eu").outcome == Outcome::done);
  region::Request add_member = atolldb::testing::ask(Op::sadd, "set");
  add_member.args = {"member"};
  REQUIRE(world.call(world.node(0, 0), add_member).outcome == Outcome::done);
  for (int round = 0; round < 3; ++round)
    for (const char* key : {"counter", "text", "set"})
      REQUIRE(world.add(world.node(1, 0), key, 10).outcome == Outcome::done);
  world.heal();
  require_converged(world);
  require_listed(world, 2, 0);
  CHECK(world.get(world.node(0, 0), "counter").value == "31");
}

TEST_CASE("conflict index: a lost value is dropped, its record goes in every region and the others stay",
          "[region][wan]") {
  TwoRegions at;
  at.write_on_both_sides(3);
  for (const char* key : {"k0", "k1"})
    REQUIRE(at.world.set(at.world.node(0, 0), key, "new").outcome == Outcome::done);
  require_converged(at.world);
  const Listed before = list(at.world, at.world.node(1, 0));
  const auto lost =
      std::find_if(before.entries.begin(), before.entries.end(), [](const auto& one) { return one.lost; });
  REQUIRE(lost != before.entries.end());
  region::Request drop = atolldb::testing::ask(Op::drop_lost, lost->key.bytes());
  drop.args = {lost->id};
  const auto dropped = at.world.call(at.world.node(1, 0), drop);
  CHECK(dropped.outcome == Outcome::done);
  CHECK(dropped.number == 1);
  require_converged(at.world);
  require_listed(at.world, 1, 1);
  CHECK(at.world.call(at.world.node(0, 0), drop).number == 0);  // again, without harm
  drop.args.clear();
  CHECK(at.world.call(at.world.node(0, 0), drop).code == Errc::invalid);
}

TEST_CASE("conflict index: a conflict is found by its id, or by how that begins", "[region][wan]") {
  TwoRegions at(3);  // their borders lie inside of what the beginnings of ids speak of
  at.write_on_both_sides(20);
  for (const ConflictEntry& entry : list(at.world, at.world.node(0, 0)).entries)
    for (const size_t letters : {entry.id.size(), size_t{6}}) {
      auto request = region::find_conflict(BytesView(entry.id).substr(0, letters));
      REQUIRE(request);
      const auto found = at.world.call(at.world.node(1, 1), std::move(*request));
      REQUIRE(found.values.size() == 1);
      CHECK(region::decode_conflict(found.values[0])->key == entry.key);
    }
  CHECK(at.world.call(at.world.node(1, 1), *region::find_conflict("000000000000")).values.empty());
  for (const char* wrong : {"", "0000", "00000!", "iiiiii", "0000000000000"})
    CHECK(region::find_conflict(wrong).error().code == Errc::invalid);
}

TEST_CASE("restore: a value comes back in every region, once, however often it is asked for",
          "[region][wan]") {
  TwoRegions at;
  at.write_on_both_sides(2);
  const ConflictEntry open = list(at.world, at.world.node(0, 0)).entries.front();
  region::Request restore = atolldb::testing::ask(Op::restore, open.key.bytes());
  restore.args = {open.id};
  CHECK(at.world.call(at.world.node(1, 2), restore).number == 1);
  require_converged(at.world);
  require_listed(at.world, 1, 0);
  for (const uint32_t region : {0u, 1u})
    CHECK(at.world.get(at.world.node(region, 0), open.key.bytes()).value == open.value);
  const auto again = at.world.call(at.world.node(0, 1), restore);
  CHECK(again.outcome == Outcome::done);
  CHECK(again.number == 0);
  restore.args = {open.id, "no dot"};
  CHECK(at.world.call(at.world.node(0, 1), restore).code == Errc::invalid);
}

TEST_CASE("restore: a sum comes back in the region that counted it, and nowhere else", "[region][wan]") {
  TwoRegions at;
  require_converged(at.world);
  at.world.cut_regions(kEu, kUs);
  REQUIRE(at.world.add(at.world.node(0, 0), "n", 5).outcome == Outcome::done);
  REQUIRE(at.world.set(at.world.node(1, 0), "n", "text").outcome == Outcome::done);
  at.world.heal();
  require_converged(at.world);
  REQUIRE(at.world.set(at.world.node(1, 0), "n", "1").outcome == Outcome::done);
  require_converged(at.world);
  require_listed(at.world, 0, 1);
  region::Request restore = atolldb::testing::ask(Op::restore, "n");
  restore.args = {list(at.world, at.world.node(0, 0)).entries.front().id};
  const auto elsewhere = at.world.call(at.world.node(1, 0), restore);
  CHECK(elsewhere.code == Errc::refused);
  CHECK(elsewhere.message.find("restore it there") != std::string::npos);
  CHECK(at.world.call(at.world.node(0, 1), restore).number == 1);
  require_converged(at.world);
  require_listed(at.world, 0, 0);
  CHECK(at.world.get(at.world.node(1, 0), "n").value == "6");
}

TEST_CASE("conflict index: a key is asked for, it answers with its conflicts alone", "[region][wan]") {
  TwoRegions at(1);
  at.write_on_both_sides(3);
  const auto page = at.world.call(at.world.node(0, 1), atolldb::testing::ask(Op::conflicts, "k1"));
  REQUIRE(page.values.size() == 1);
  CHECK(region::decode_conflict(page.values[0])->key == "k1");
  CHECK(at.world.call(at.world.node(0, 1), atolldb::testing::ask(Op::conflicts, "alone k1")).values.empty());
}
