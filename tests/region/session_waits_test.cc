#include "region/core/commit/session_waits.h"

#include <catch2/catch.hpp>

#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;
using region::Behind;
using region::OnBehind;
using region::Request;

namespace {
constexpr RegionId kHere{0}, kRegionThere{1}, kRegionElsewhere{2};

constexpr crdt::Hlc at_ms(uint64_t ms) { return crdt::Hlc::from_wall(ms); }

Request seen_in(RegionId region, uint64_t ms, OnBehind on_behind = OnBehind::wait) {
  Request request;
  request.seen = {{region, at_ms(ms).value}};
  request.on_behind = on_behind;
  return request;
}

struct SessionWaitsRig : CoordinatorRig {
  SessionWaitsRig() : CoordinatorRig(3) {}
  bool hold(const Request& request) { return waits.hold(request, {}, deadline); }
  // Other regions are asked for these markers, and for no others.
  bool wants(RegionId region, uint64_t ms) {
    const std::map<std::pair<PartitionId, RegionId>, crdt::Hlc> expected{{{partition.id, region}, at_ms(ms)}};
    return std::exchange(node.work.effects.for_streams().wanted, {}) == expected;
  }
  std::vector<region::Response> tick_at(Instant now) {
    node.now.monotonic = now;
    waits.tick();
    return answers();
  }

  const Instant deadline = node.now.monotonic + Duration::seconds(5);
  region::SessionWaits waits{term};
};
}  // namespace

TEST_CASE("session waits: another region's updates are missing, the request goes on when they are here",
          "[region]") {
  SessionWaitsRig at;
  CHECK_FALSE(at.hold(seen_in(kHere, 100)));
  Request request = seen_in(kRegionThere, 100);
  request.seen.push_back({kHere, at_ms(100).value});
  request.seen.push_back({kRegionElsewhere, at_ms(100).value});
  at.partition.remote.cover(kRegionElsewhere, at_ms(100));
  REQUIRE(at.hold(request));
  CHECK(at.wants(kRegionThere, 100));
  at.partition.remote.cover(kRegionThere, at_ms(99));
  CHECK(at.waits.take_ready().empty());
  at.partition.remote.cover(kRegionThere, at_ms(100));
  CHECK(at.waits.take_ready().size() == 1);
  CHECK(at.waits.empty());
  CHECK(at.node.work.load.waiting == 0);
  CHECK(at.node.work.load.behind_bytes == 0);
  CHECK_FALSE(at.hold(seen_in(kRegionThere, 100)));
}

TEST_CASE("session waits: a session that asks another region instead, is told how much is missing",
          "[region]") {
  SessionWaitsRig at;
  at.partition.remote.cover(kRegionThere, at_ms(70));
  CHECK(at.hold(seen_in(kRegionThere, 100, OnBehind::refuse)));
  const auto answers = at.answers();
  REQUIRE(answers.size() == 1);
  CHECK(answers[0].code == Errc::behind);
  CHECK(answers[0].behind == Behind{kRegionThere, 30});
  CHECK(at.waits.empty());
}

TEST_CASE("session waits: a session that takes stale values, does not wait", "[region]") {
  SessionWaitsRig at;
  CHECK_FALSE(at.hold(seen_in(kRegionThere, 100, OnBehind::stale)));
}

TEST_CASE("session waits: several regions are missing, the answer names the worst", "[region]") {
  SessionWaitsRig at;
  Request request;
  request.seen = {{kRegionThere, at_ms(100).value}, {kRegionElsewhere, at_ms(100).value}};
  at.partition.remote.cover(kRegionThere, at_ms(90));
  CHECK(at.waits.behind(request) == Behind{kRegionElsewhere, 0});  // nobody knows how much is missing
  std::swap(request.seen[0], request.seen[1]);
  CHECK(at.waits.behind(request) == Behind{kRegionElsewhere, 0});
  at.partition.remote.cover(kRegionElsewhere, at_ms(95));
  CHECK(at.waits.behind(request) == Behind{kRegionThere, 10});
  at.partition.remote.cover(kRegionThere, at_ms(98));
  CHECK(at.waits.behind(request) == Behind{kRegionElsewhere, 5});
}

TEST_CASE("session waits: no marker has come, it is asked for again until the deadline", "[region]") {
  SessionWaitsRig at;
  REQUIRE(at.hold(seen_in(kRegionThere, 100)));
  REQUIRE(at.wants(kRegionThere, 100));
  CHECK(at.tick_at(at.deadline + Duration::millis(-1)).empty());
  CHECK(at.wants(kRegionThere, 100));
  const auto answers = at.tick_at(at.deadline);
  REQUIRE(answers.size() == 1);
  CHECK(answers[0].code == Errc::behind);
  CHECK(at.waits.empty());
  CHECK(at.node.work.load.waiting == 0);
}

TEST_CASE("session waits: all is here at the deadline, only an exchange that is being merged makes it late",
          "[region]") {
  SessionWaitsRig at;
  REQUIRE(at.hold(seen_in(kRegionThere, 100)));
  at.partition.remote.cover(kRegionThere, at_ms(100));
  CHECK(at.tick_at(at.deadline).empty());
  storage::Batch batch;
  at.partition.staging.begin({});
  at.partition.staging.add("first", false, batch);
  at.partition.staging.add("last", true, batch);
  at.partition.unstage(batch);
  const auto answers = at.tick_at(at.deadline);
  REQUIRE(answers.size() == 1);
  CHECK(answers[0].code == Errc::timeout);
}

TEST_CASE("session waits: too much waits at the node, the next request is refused", "[region]") {
  SessionWaitsRig at;
  at.node.work.load.behind_bytes = 64u << 20;
  CHECK(at.hold(seen_in(kRegionThere, 100)));
  const auto answers = at.answers();
  REQUIRE(answers.size() == 1);
  CHECK(answers[0].code == Errc::busy);
  CHECK(at.waits.empty());
}

TEST_CASE("session waits: another node coordinates, all requests go back to the router", "[region]") {
  SessionWaitsRig at;
  REQUIRE(at.hold(seen_in(kRegionThere, 100)));
  REQUIRE(at.hold(seen_in(kRegionThere, 200)));
  at.waits.return_all();
  CHECK(at.node.work.effects.given_back() == 2);
  CHECK(at.waits.empty());
  CHECK(at.node.work.load.waiting == 0);
}
