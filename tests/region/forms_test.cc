// Which data a cluster may write that older versions cannot read: deadlines, and keys of other databases than
// 0. What it has once agreed on holds, whoever is away.

#include <algorithm>
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>
#include <tuple>
#include <vector>

#include "crdt/rows/row_key.h"
#include "region/core/formats/message.h"
#include "tests/region/serving.h"

using namespace atolldb;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using region::Op;
using region::Outcome;

namespace {

struct Agreed {
  explicit Agreed(uint32_t regions = 1, uint32_t nodes = 3) : world(options(regions, nodes)) {
    start(world);
    REQUIRE(world.run_until([&] { return takes_new(world.node(0, 0)); }, Duration::seconds(10)));
  }
  static WorldOptions options(uint32_t regions, uint32_t nodes) {
    WorldOptions out;
    out.regions = regions;
    out.nodes = nodes;
    out.partitions = 2;
    out.memtable_bytes = 16u << 10;  // there are checkpoints, too
    return out;
  }
  region::Response set(NodeNumber node, uint8_t database, bool dated) {
    region::Request request;
    request.op = Op::set;
    request.key = Key("k" + std::to_string(++keys), database);
    request.value = "v";
    if (dated) request.expiry = {region::Expiry::Kind::in, 1000};
    return world.call(node, request);
  }
  bool takes_new(NodeNumber node) {
    return set(node, 3, false).outcome == Outcome::done && set(node, 0, true).outcome == Outcome::done;
  }
  void cut_power() {
    for (const NodeNumber node : world.all())
      if (world.running(node)) world.kill(node, true);
  }
  // All of the region but some, which stay away for good.
  void start_without(const std::vector<NodeNumber>& away) {
    for (const NodeNumber node : world.all())
      if (std::ranges::count(away, node) == 0) world.start(node);
    const auto serves = [&](NodeNumber node) {
      return std::ranges::count(away, node) > 0 || world.set(node, "plain", "v").outcome == Outcome::done;
    };
    REQUIRE(world.run_until([&] { return std::ranges::all_of(world.all(), serves); }));
  }
  std::vector<std::string> awaited(NodeNumber node) {
    return nlohmann::json::parse(world.report(node, Op::status))["awaits_upgrade_of"];
  }

  World world;
  uint64_t keys = 0;
};

// The frame as a node sends it whose version does not say what it reads.
Bytes as_older(BytesView frame) {
  auto header = region::decode_header(frame);
  REQUIRE(header);
  header->forms = 0;
  Bytes out = region::encode_header(*header);
  crdt::Reader reader(frame);
  while (reader.ok() && !reader.at_end()) {
    const BytesView message = reader.value();
    crdt::Reader inner(message);
    inner.array();
    if (inner.uint() != static_cast<uint64_t>(region::MessageType::configuration)) out.append(message);
  }
  return out;
}

}  // namespace

TEST_CASE("forms: power is cut and one of three nodes stays away, the others take what they took before",
          "[region]") {
  for (const uint32_t away : {0u, 1u, 2u})
    for (const bool at_once : {false, true}) {  // right behind the first answer
      INFO("away " << away << " at once " << at_once);
      Agreed at;
      if (!at_once) at.world.run_for(Duration::seconds(5));
      at.cut_power();
      at.start_without({at.world.node(0, away)});
      for (const uint32_t index : {0u, 1u, 2u})
        if (index != away) {
          const auto refused = at.set(at.world.node(0, index), 3, false);
          CHECK(refused.message.empty());
          CHECK(at.set(at.world.node(0, index), 0, true).outcome == Outcome::done);
          CHECK(at.awaited(at.world.node(0, index)).empty());
        }
    }
}

TEST_CASE("forms: agreed on and never used, power is cut and one stays away, taken all the same",
          "[region]") {
  World world(Agreed::options(1, 3));
  start(world);
  world.run_for(Duration::seconds(5));
  for (const NodeNumber node : world.all()) world.kill(node, true);
  for (const uint32_t index : {0u, 1u}) world.start(world.node(0, index));
  region::Request set;
  set.op = Op::set;
  set.key = "k";
  set.expiry = {region::Expiry::Kind::in, 1000};
  const auto taken = [&] { return world.call(world.node(0, 0), set).outcome == Outcome::done; };
  CHECK(world.run_until(taken, Duration::seconds(10)));
}

TEST_CASE("forms: power is cut and a region stays away, the other one takes what it took before",
          "[region][wan]") {
  Agreed at(2);
  at.world.run_for(Duration::seconds(5));
  at.cut_power();
  at.start_without({at.world.node(1, 0), at.world.node(1, 1), at.world.node(1, 2)});
  for (const uint32_t index : {0u, 1u, 2u}) CHECK(at.takes_new(at.world.node(0, index)));
}

TEST_CASE("forms: a region loses all disks and a node of the other one stays away, both take deadlines",
          "[region][wan]") {
  Agreed at(2);
  at.world.run_for(Duration::seconds(5));
  at.cut_power();
  for (const uint32_t index : {0u, 1u, 2u}) at.world.wipe(at.world.node(1, index));
  at.start_without({at.world.node(0, 2)});
  for (const uint32_t region : {0u, 1u}) CHECK(at.takes_new(at.world.node(region, 0)));
}

TEST_CASE("forms: a node with a new disk, and power is cut when another one has gone, takes deadlines",
          "[region]") {
  Agreed at;
  at.world.kill(at.world.node(0, 1));
  at.world.wipe(at.world.node(0, 1));
  at.world.start(at.world.node(0, 1));
  at.world.kill(at.world.node(0, 2));  // nobody hears from it what it reads
  const auto votes = [&] {
    return nlohmann::json::parse(at.world.report(at.world.node(0, 1), Op::status))["standing"] == "vote";
  };
  at.world.start(at.world.node(0, 2));
  REQUIRE(at.world.run_until(votes));
  at.cut_power();
  at.start_without({at.world.node(0, 0)});
  CHECK(at.takes_new(at.world.node(0, 1)));
}

TEST_CASE("forms: a node begins with an empty disk, a write through it leaves the deadline as it was",
          "[region]") {
  Agreed at;
  const NodeNumber other = at.world.node(0, 0), empty = at.world.node(0, 1);
  region::Request write;
  write.op = Op::set;
  write.key = "k";
  write.expiry = {region::Expiry::Kind::in, 1'000'000};
  REQUIRE(at.world.call(other, write).outcome == Outcome::done);
  at.world.kill(empty);
  at.world.wipe(empty);
  at.world.start(empty);
  write.expiry = {region::Expiry::Kind::keep, 0};
  const auto written = [&] { return at.world.call(empty, write).outcome == Outcome::done; };
  CHECK_FALSE(written());  // it has heard of nobody yet
  REQUIRE(at.world.run_until(written));
  region::Request read;
  read.op = Op::type;
  read.key = "k";
  CHECK(at.world.call(other, read).number > 0);
}

TEST_CASE("forms: a node finds its rows damaged and begins anew, nobody takes it for an older version",
          "[region]") {
  Agreed at;
  at.world.run_for(Duration::seconds(5));
  const NodeNumber victim = at.world.node(0, 1);
  const auto begun_anew = [&] {
    return std::ranges::any_of(at.world.lines(), [](const auto& line) {
      return line.find("a damaged row was found") != std::string::npos;
    });
  };
  for (int i = 0; at.world.disk(victim).row_keys().empty(); ++i) {
    REQUIRE(i < 1000);
    const Bytes key = "old" + std::to_string(i);
    REQUIRE(at.world.set(at.world.node(0, 0), key, Bytes(200, 'v')).outcome == Outcome::done);
  }
  const Bytes row = at.world.disk(victim).row_keys().front();
  REQUIRE(at.world.disk(victim).damage_row(row));
  region::Request look;
  look.op = Op::get;
  look.key = Bytes(crdt::parse_row_key(row)->key.bytes());
  look.local = true;
  at.world.call(victim, look);
  REQUIRE(at.world.run_until(begun_anew));
  for (int i = 0; i < 40; ++i) {
    at.world.run_for(Duration::millis(250));
    CHECK(at.awaited(at.world.node(0, 0)).empty());
  }
}

TEST_CASE("forms: a node starts and does not hear one that hears it, nobody takes it for an older version",
          "[region][wan]") {
  Agreed at(2);
  const NodeNumber near = at.world.node(0, 1), far = at.world.node(1, 1);
  at.world.kill(far);
  at.world.cut_one_way(near, far);
  at.world.start(far);
  for (int i = 0; i < 40; ++i) {
    at.world.run_for(Duration::millis(250));
    CHECK(at.awaited(near).empty());
  }
}

TEST_CASE("forms: a node starts with an older version after the agreement, it is refused and named (G14)",
          "[region]") {
  const bool alone = GENERATE(false, true);  // in its region
  WorldOptions options = Agreed::options(alone ? 2 : 1, alone ? 1 : 3);
  if (alone) options.n = options.r = options.w = 1;
  World world(options);
  start(world);
  world.run_for(Duration::seconds(5));
  const NodeNumber first = world.node(0, 0), older = world.all().back();
  const auto status = [&](NodeNumber node) { return nlohmann::json::parse(world.report(node, Op::status)); };
  world.kill(older);
  world.wipe(older);
  std::vector<std::tuple<NodeNumber, Bytes>> frames;
  bool resends = false;
  world.loses = [&](NodeNumber from, NodeNumber to, BytesView frame) {
    if (from != older || resends) return false;
    frames.emplace_back(to, as_older(frame));
    return true;
  };
  world.start(older);
  for (int i = 0; i < 8000; ++i) {
    world.run_for(Duration::millis(1));
    resends = true;
    for (auto& [to, frame] : std::exchange(frames, {})) world.send_late(older, to, std::move(frame));
    resends = false;
  }
  CHECK(status(first)["too_old"] == nlohmann::json::array({world.topology().find(older)->name}));
  if (alone)
    CHECK(world.fatal(older).has_value());
  else
    CHECK(status(older)["standing"] == "joining");
  region::Request set;
  set.op = Op::set;
  set.key = Key("k", 3);
  set.expiry = {region::Expiry::Kind::in, 1000};
  CHECK(world.call(first, set).outcome == Outcome::done);

  world.loses = nullptr;
  if (world.running(older)) world.kill(older);
  world.start(older);
  CHECK(world.run_until([&] { return status(older)["standing"] == "vote"; }));
  CHECK(status(first)["too_old"].empty());
}
