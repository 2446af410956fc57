// Long keys in whole clusters: when they can first be used, and when their names leave the disks.

#include <algorithm>
#include <catch2/catch.hpp>

#include "region/request/request_backup.h"
#include "tests/region/serving.h"

namespace atolldb::long_keys_tests {

using atolldb::testing::one_region;
using atolldb::testing::World;
using region::Op;
using region::Outcome;

namespace {
Bytes long_key(char letter = 'k') { return Bytes(kShortKeyBytesMax, '_') + letter; }
}  // namespace

TEST_CASE("long keys: a new cluster has not agreed on a format yet, requests wait briefly", "[region]") {
  World world({.regions = 2, .nodes = 1, .n = 1, .r = 1, .w = 1});
  const NodeNumber first = world.node(0, 0), late = world.node(1, 0);
  world.start(first);
  REQUIRE(world.run_until([&] { return world.set(first, "short", "v").outcome == Outcome::done; }));
  const uint64_t sent =
      world.send(first, {.op = Op::set, .key = long_key(), .value = "v", .deadline_ms = 10'000});
  world.run_for(Duration::millis(200));
  REQUIRE_FALSE(world.response(sent).has_value());
  const bool starts = GENERATE(true, false);
  if (starts) world.start(late);
  REQUIRE(world.run_until([&] { return world.response(sent).has_value(); }, Duration::seconds(3)));
  const region::Response response = world.response(sent).value_or(region::Response());
  CHECK(response.outcome == (starts ? Outcome::done : Outcome::rejected));
  if (!starts) CHECK(response.code == Errc::unavailable);
}

TEST_CASE("long keys: keys expire or are deleted, no replica keeps their names", "[region]") {
  World world({.regions = 2, .partitions = 1});
  start(world);
  const NodeNumber node = world.node(0, 0);
  const Bytes member(kShortElementBytesMax + 1, 'm');
  world.set(node, long_key('v'), "v");
  world.add(node, long_key('c'), 1);
  call(world, node, Op::sadd, long_key('s'), {member});
  call(world, node, Op::hset, long_key('h'), {member, "v"});
  const Op op = GENERATE(Op::expire, Op::del);
  for (const char letter : BytesView("vcsh")) {
    REQUIRE(world.rows_stored(node) >= 2);
    region::Request request{.op = op, .key = long_key(letter)};
    if (op == Op::expire) request.expiry = {region::Expiry::Kind::in, 1000};
    REQUIRE(world.call(node, request).outcome == Outcome::done);
  }
  const auto is_empty = [&](NodeNumber one) { return world.rows_stored(one) == 0; };
  CHECK(world.run_until([&] { return std::ranges::all_of(world.all(), is_empty); }, Duration::seconds(300)));
}

TEST_CASE("long keys: an older program dumps one, it is told to upgrade", "[region]") {
  World world(one_region(1));
  start(world);
  const NodeNumber node = world.node(0, 0);
  world.set(node, "short", "v");
  world.set(node, long_key(), "v");
  const Key older("atoll:dump:0"), current = region::routing_keys(world.topology().placement)[0];
  CHECK(world.call(node, region::dump_request(older, {})).code == Errc::version);
  CHECK(world.call(node, region::dump_request(older, {.prefix = "s"})).values.size() == 1);
  CHECK(world.call(node, region::dump_request(current, {})).values.size() == 2);
}

}  // namespace atolldb::long_keys_tests
