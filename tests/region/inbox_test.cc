#include "region/core/inbox.h"

#include <catch2/catch.hpp>

#include "crdt/types/strings/strings.h"
#include "tests/region/coordinator_rig.h"
#include "tests/region/node_parts.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;
using atolldb::testing::NodeParts;

namespace {
struct Listener : CoordinatorRig {
  Listener() : CoordinatorRig(2) {
    node.own.joining = false;
    node.own.standing = region::Standing::vote;
    hear(far, true);
  }
  template <typename Message>
  void take(NodeNumber from, const Message& message) {
    Bytes frame;
    region::encode(message, frame);
    parts.inbox.begin(from, 1);
    BytesView rest = frame;
    REQUIRE(parts.inbox.take(rest, SIZE_MAX));
  }
  // `from` says that it coordinates under the epoch, and sends a write.
  void take_append(NodeNumber from, const Epoch& by) {
    const Bytes delta =
        crdt::encode(*crdt::strings::set(parts.partition().data(), "a", "v", update, crdt::Hlc{5})->delta);
    take(from, region::Append{PartitionId{0}, by, {{crdt::Hlc{5}, {}, delta}}});
  }
  bool has_update() { return parts.partition().data().clock().contains(update); }

  const NodeNumber far{11};  // in the other region
  const Dot update{{second, 1, 1}, 1};
  NodeParts parts{node};
};
}  // namespace

TEST_CASE("inbox: an update counts from a replica of the partition alone", "[region]") {
  Listener at;
  at.take_append(at.far, {1, at.far, 1});
  CHECK_FALSE(at.has_update());
  CHECK(at.parts.partition().promised() == Epoch{});
  at.take_append(at.second, {region::kEpochNumberMax + 1, at.second, 1});  // no counting has reached that
  CHECK_FALSE(at.has_update());
  at.take_append(at.second, {1, at.second, 1});
  CHECK(at.has_update());
}

TEST_CASE("inbox: while this node joins it takes no update and promises nothing", "[region]") {
  Listener at;
  const Epoch by{1, at.second, 1};
  at.node.own.joining = true;
  at.take_append(at.second, by);
  at.take(at.second, region::Prepare{PartitionId{0}, by, {}});
  CHECK_FALSE(at.has_update());
  CHECK(at.parts.partition().promised() == Epoch{});
  at.node.own.joining = false;
  at.take(at.second, region::Prepare{PartitionId{0}, by, {}});
  CHECK(at.parts.partition().promised() == by);
}

TEST_CASE("inbox: a partition that is handed over is taken over, unless this node leaves", "[region]") {
  Listener at;
  const region::Handover offer{PartitionId{0}, {1, at.second, 1}};
  at.node.leaving = true;
  at.take(at.second, offer);
  CHECK(at.parts.coordinators.peek(PartitionId{0}) == nullptr);
  at.node.leaving = false;
  at.take(at.second, offer);
  const region::Coordinator* coordinator = at.parts.coordinators.peek(PartitionId{0});
  REQUIRE(coordinator != nullptr);
  CHECK(coordinator->epoch() > offer.epoch);
}

TEST_CASE("inbox: a later process of this node ends this one, an earlier one does not", "[region]") {
  Listener at;
  at.node.own.start = 5;
  at.take(at.second, region::Refuse{4, 9});
  at.take(at.second, region::Refuse{5, at.node.own.random});
  CHECK_FALSE(at.node.work.fatal);
  at.take(at.second, region::Refuse{6, 9});
  CHECK(at.node.work.fatal);
}

TEST_CASE("inbox: another region's message may come through a node of this region, and no other",
          "[region]") {
  Listener at;
  at.take(at.far, region::Relay{PartitionId{0}, at.far, "message"});
  at.take(at.second, region::Relay{PartitionId{0}, at.third, "message"});
  CHECK(at.parts.inbox.take_wan_messages().empty());
  Bytes frame;
  region::encode(region::Relay{PartitionId{0}, at.far, "message"}, frame);
  at.parts.inbox.begin(at.second, 1);
  BytesView rest = frame;
  REQUIRE(at.parts.inbox.take(rest, SIZE_MAX));
  const auto messages = at.parts.inbox.take_wan_messages();
  REQUIRE(messages.size() == 1);
  CHECK(messages[0].from == at.far);
  CHECK(messages[0].relayed);
  CHECK(messages[0].bytes == "message");
}
