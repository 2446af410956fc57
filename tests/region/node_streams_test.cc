// Tests the numbered streams between nodes (rule 72).

#include "region/core/state/node_streams.h"

#include <catch2/catch.hpp>

#include "tests/region/serving.h"
#include "tests/region/world.h"

using namespace atolldb;

namespace {
struct StreamTraffic : region::MessageHandler {
  using region::MessageHandler::on;
  void on(const region::Append& m) override { ++(m.number != 0 ? numbered : unnumbered); }
  void on(const region::Ack&) override { ++acks; }
  void on(const region::Progress&) override { ++reports; }
  void on(const region::StreamAck&) override { ++shared; }
  void on(const region::StreamCommit&) override { ++shared; }
  size_t numbered = 0, unnumbered = 0, acks = 0, reports = 0, shared = 0;
};
}  // namespace

TEST_CASE("node streams: steady writes to many partitions, no partition sends an Ack", "[region]") {
  testing::World world(testing::one_region(256));
  testing::start(world);
  world.run_for(Duration::seconds(2));
  StreamTraffic traffic;
  world.loses = [&](NodeNumber, NodeNumber, BytesView frame) {
    return !region::decode_header(frame) || !region::dispatch(frame, traffic);
  };
  constexpr size_t kWrites = 5000;
  for (size_t i = 1; i <= kWrites; ++i) {
    world.send(world.node(0, 0),
               {.op = region::Op::set, .key = "k" + std::to_string(i), .value = "v", .by_user = true});
    if (i % 50 == 0) world.run_for(Duration::millis(5));
  }
  CHECK(traffic.numbered == 2 * kWrites);
  CHECK(traffic.unnumbered == 0);
  CHECK(traffic.acks == 0);
  CHECK(traffic.reports <= size_t{2} * 256);
  CHECK(traffic.shared < kWrites / 2);
  world.loses = {};
  testing::require_converged(world, Duration::millis(50));
}

TEST_CASE("node streams: one partition is stuck, the others keep their numbers", "[region]") {
  region::NodeStreams streams;
  const NodeNumber peer{2};
  region::UnreportedNumbers stuck, busy;
  REQUIRE(streams.assign_number(peer, {}, stuck) == 1);
  crdt::DotSet committed;
  for (Dot dot{{}, 1}; dot.counter < 2 * region::NodeStreams::kUpdatesMax; ++dot.counter) {
    const uint64_t number = streams.assign_number(peer, {0, {}, dot, PartitionId{1}}, busy);
    committed.insert(dot);
    REQUIRE(streams.report(peer, busy, committed, dot));
    REQUIRE(streams.take_acknowledged(peer, {0, {}, {{number, number}}}).size() == 1);
  }
}

TEST_CASE("node streams: a peer answers nothing, its numbers are bounded and expire", "[region]") {
  region::NodeStreams streams;
  region::UnreportedNumbers unreported;
  const auto assign = [&] { return streams.assign_number(NodeNumber{2}, {}, unreported); };
  for (size_t i = 0; i < region::NodeStreams::kUpdatesMax; ++i) assign();
  CHECK(assign() == 0);
  for (int i = 0; i < 4; ++i) streams.tick_second();
  CHECK(assign() == region::NodeStreams::kUpdatesMax + 1);
}

TEST_CASE("node streams: a peer merges a large update for long, its acknowledgement counts", "[region]") {
  region::NodeStreams streams;
  region::UnreportedNumbers unreported;
  const uint64_t number = streams.assign_number(NodeNumber{2}, {}, unreported);
  const auto acknowledged_after = [&](int seconds) {
    for (int i = 0; i < seconds; ++i) streams.tick_second();
    return streams.take_acknowledged(NodeNumber{2}, {0, {{number, number}}, {}}).size();
  };
  CHECK(acknowledged_after(45) == 1);
  CHECK(acknowledged_after(600) == 1);
}

TEST_CASE("node streams: a report names gaps, repeats or another process, none of them commits", "[region]") {
  region::NodeStreams streams;
  const region::StreamSource source{NodeNumber{2}, 7};
  const region::StreamCommit all{{{0, UINT64_MAX}, {0, UINT64_MAX}}};
  streams.note_received(source, {3, {}, {}});
  streams.note_received(source, {9, {}, {}});
  CHECK(streams.take_committed({source.node, 8}, all).empty());
  CHECK(streams.take_committed(source, all).size() == 2);
  CHECK(streams.take_committed(source, all).empty());
}
