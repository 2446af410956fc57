// Links that are slow and lose nothing, with values that take longer to cross than any timeout.

#include <algorithm>
#include <catch2/catch.hpp>
#include <string>

#include "tests/region/frames.h"
#include "tests/region/serving.h"
#include "tests/region/world.h"

namespace atolldb::testing {
namespace {

constexpr size_t kSlowValueBytes = 400'000;
constexpr uint64_t kSlowRate = 4'000;  // so the value takes 100 s
constexpr Duration kCrossing = Duration::seconds(100);

// A cluster that counts the frames in which the large value is sent over its slow links.
struct SlowWorld : World {
  explicit SlowWorld(const WorldOptions& options) : World(options) {
    testing::start(*this);
    run_for(Duration::seconds(5));
  }
  void slow_down_between(const std::function<bool(NodeNumber, NodeNumber)>& is_slow) {
    for (const NodeNumber from : all())
      for (const NodeNumber to : all())
        if (from != to && is_slow(from, to)) slow_down(from, to, kSlowRate);
    loses = [this, is_slow](NodeNumber from, NodeNumber to, BytesView frame) {
      if (is_slow(from, to)) copies += frame.size() / kSlowValueBytes;
      if (is_slow(from, to) && has(frame, region::MessageType::chunk)) sync_bytes += frame.size();
      return false;
    };
  }
  void slow_down_regions() {
    slow_down_between(
        [this](NodeNumber a, NodeNumber b) { return topology().region_of(a) != topology().region_of(b); });
  }
  bool converges_within(Duration limit) {
    for (const Instant end = now() + limit; now() < end;) {
      run_for(Duration::seconds(5));
      if (converged()) return true;
    }
    return false;
  }
  ptrdiff_t lines_with(const std::string& text) const {
    return std::ranges::count_if(
        lines(), [&](const std::string& line) { return line.find(text) != std::string::npos; });
  }

  size_t copies = 0, sync_bytes = 0;
};

WorldOptions two_slow_regions(uint32_t nodes) {
  WorldOptions options;
  options.regions = 2;
  options.nodes = options.n = nodes;
  options.r = options.w = nodes / 2 + 1;
  options.partitions = 1;
  options.memtable_bytes = 4u << 20;
  return options;
}

TEST_CASE("slow links: a value takes minutes to cross, it is sent once and no peer counts as down (G3)",
          "[region][wan]") {
  SlowWorld world(two_slow_regions(GENERATE(1, 3)));
  world.slow_down_regions();
  const uint64_t broken = world.broken_connections();
  REQUIRE(world.set(world.node(0, 0), "large", Bytes(kSlowValueBytes, 'v')).outcome == region::Outcome::done);
  REQUIRE(world.set(world.node(0, 0), "behind", "1").outcome == region::Outcome::done);
  world.run_for(Duration::seconds(1));
  // The acknowledgement of this one waits behind the first.
  REQUIRE(world.set(world.node(1, 0), "other way", Bytes(kSlowValueBytes / 10, 'v')).outcome ==
          region::Outcome::done);
  CHECK(world.converges_within(kCrossing + Duration::seconds(30)));
  CHECK(world.copies == 1);
  CHECK(world.broken_connections() == broken);
  CHECK(world.lines_with("peer is down") == 0);
}

// The first value arrives with a time of day that is 100 s old, and the others keep newer frames behind them.
TEST_CASE("slow links: frames wait for minutes, the receiver's timestamps keep up with its clock",
          "[region][wan]") {
  WorldOptions options = two_slow_regions(1);
  options.partitions = 8;
  SlowWorld world(options);
  world.slow_down_regions();
  for (const char* key : {"a", "b", "c", "d"})
    REQUIRE(world.set(world.node(0, 0), key, Bytes(kSlowValueBytes, 'v')).outcome == region::Outcome::done);
  const uint64_t first_ms = world.set(world.node(1, 0), "k", "1").stamp_ms;
  world.run_for(kCrossing + Duration::seconds(30));
  const uint64_t later_ms = world.set(world.node(1, 0), "k", "2").stamp_ms;
  CHECK(later_ms - first_ms >= 129'000);
}

TEST_CASE("slow links: a value has left the outbox, an exchange brings it in one attempt (G3)",
          "[region][wan]") {
  WorldOptions options = two_slow_regions(1);
  options.log_bytes_max = 128u << 10;
  SlowWorld world(options);
  const NodeNumber eu = world.node(0, 0);
  world.cut_regions(kEu, kUs);
  world.run_for(Duration::seconds(6));
  REQUIRE(world.set(eu, "large", Bytes(kSlowValueBytes, 'v')).outcome == region::Outcome::done);
  for (int i = 0; i < 40; ++i) {
    REQUIRE(world.set(eu, "filler", Bytes(20'000, 'f')).outcome == region::Outcome::done);
    world.run_for(Duration::millis(100));
  }
  world.slow_down_regions();
  world.heal();
  CHECK(world.converges_within(kCrossing * 2));
  CHECK(world.copies == 0);  // The value travels in parts.
  CHECK(world.sync_bytes / kSlowValueBytes == 1);
}

TEST_CASE("slow links: one replica is behind a slow link in its region, it gets a large value once",
          "[region]") {
  SlowWorld world(one_region(1));
  const NodeNumber coordinator = world.set(world.node(0, 0), "k", "1").coordinator;
  const NodeNumber slow = world.node(0, coordinator == world.node(0, 0) ? 1 : 0);
  world.slow_down_between([=](NodeNumber from, NodeNumber to) { return from == coordinator && to == slow; });
  REQUIRE(world.set(coordinator, "large", Bytes(kSlowValueBytes, 'v')).outcome == region::Outcome::done);
  CHECK(world.converges_within(kCrossing + Duration::seconds(30)));
  CHECK(world.copies == 1);
  CHECK(world.lines_with("peer is down") == 0);
}

TEST_CASE("slow links: a connection dies in the middle of a value, it is replaced as soon as ever",
          "[region][wan]") {
  SlowWorld world(two_slow_regions(1));
  world.slow_down_regions();
  const uint64_t broken = world.broken_connections();
  REQUIRE(world.set(world.node(0, 0), "large", Bytes(kSlowValueBytes, 'v')).outcome == region::Outcome::done);
  world.run_for(Duration::seconds(50));
  world.strand(world.node(0, 0), world.node(1, 0));
  CHECK(world.run_until([&] { return world.broken_connections() > broken; }, Duration::seconds(20)));
  CHECK(world.converges_within(kCrossing + Duration::seconds(30)));
}

}  // namespace
}  // namespace atolldb::testing
