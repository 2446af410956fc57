// What a forwarded request saves: the round of confirmations for a read (rule 37), and the way back of a
// large value.

#include <catch2/catch.hpp>

#include "region/core/formats/message.h"
#include "tests/region/frames.h"
#include "tests/region/serving.h"

using namespace atolldb;
using region::MessageType;
using region::Outcome;

namespace {

// One region with one partition, whose cluster has agreed on the newest form.
struct ForwardingRegion : testing::World {
  ForwardingRegion() : World(testing::one_region(1)) {
    testing::start(*this);
    run_for(Duration::seconds(3));
    coordinator = set(node(0, 0), "key", "old").node;
    replica = node(0, coordinator == node(0, 0) ? 1 : 0);
    run_for(Duration::millis(500));
  }
  size_t confirmations_of_get(NodeNumber at, uint8_t r) {
    size_t asked = 0;
    loses = [&](NodeNumber, NodeNumber, BytesView frame) {
      asked += testing::has(frame, MessageType::confirm) ? 1 : 0;
      return false;
    };
    region::Request request;
    request.op = region::Op::get;
    request.key = "key";
    request.r = r;
    const region::Response response = call(at, std::move(request));
    CHECK(response.value == "old");
    loses = nullptr;
    return asked;
  }

  NodeNumber coordinator{}, replica{};
};

}  // namespace

TEST_CASE("forwarded read: from a replica, it needs no round of confirmations", "[region]") {
  ForwardingRegion world;
  CHECK(world.confirmations_of_get(world.replica, 2) == 0);
  CHECK(world.confirmations_of_get(world.coordinator, 0) == 1);
  CHECK(world.confirmations_of_get(world.replica, 3) == 2);  // One promise is not enough for R = 3.
}

TEST_CASE("forwarded read: a library's plain read, the follower answers behind a barrier", "[region]") {
  ForwardingRegion world;
  const Epoch epoch = world.set(world.coordinator, "key", "new value").epoch;
  world.run_for(Duration::millis(500));
  world.loses = [](NodeNumber, NodeNumber, BytesView frame) {
    CHECK_FALSE(frame.contains("new value"));
    return false;
  };
  const region::Response response = world.call(world.replica, {.op = region::Op::get, .key = "key"});
  CHECK(response.value == "new value");
  CHECK(response.coordinator == world.coordinator);
  CHECK(response.epoch == epoch);
  CHECK(response.stamp_ms == 0);
}

TEST_CASE("forwarded write: a large value, it does not travel back to its sender", "[region]") {
  ForwardingRegion world;
  const Bytes value(10'000, 'v');
  size_t crossings = 0;
  world.loses = [&](NodeNumber, NodeNumber to, BytesView frame) {
    if (frame.find(value) == BytesView::npos) return false;
    ++crossings;
    CHECK(to != world.replica);
    return false;
  };
  REQUIRE(world.set(world.replica, "key", value).outcome == Outcome::done);
  testing::require_converged(world);
  CHECK(crossings == 2);
}

TEST_CASE("forwarded write: its sender has given it up, the coordinator sends the value after all",
          "[region]") {
  ForwardingRegion world;
  const Bytes value(10'000, 'v');
  Bytes late;
  world.loses = [&](NodeNumber, NodeNumber to, BytesView frame) {
    if (to != world.replica || !late.empty() || !testing::has(frame, MessageType::append)) return false;
    late = frame;
    return true;
  };
  REQUIRE(world.set(world.replica, "key", value).outcome == Outcome::done);
  REQUIRE_FALSE(late.empty());
  bool has_asked = false;
  world.loses = [&](NodeNumber from, NodeNumber, BytesView frame) {
    has_asked |= from == world.replica && testing::has(frame, MessageType::send_again);
    return false;
  };
  world.send_late(world.coordinator, world.replica, late);
  testing::require_converged(world);
  CHECK(has_asked);
}
