// Tests the numbered streams between nodes (rule 72).

#include "region/core/state/node_streams.h"

#include <catch2/catch.hpp>

#include "region/core/quorum/stream_lane.h"
#include "tests/region/coordinator_rig.h"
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

struct StreamRig : testing::CoordinatorRig {
  uint64_t add() {
    ++last.counter;
    return streams.add(term.now(), route, last, {1}).front().number;
  }
  std::span<const region::StreamVote> votes(NodeNumber from, uint64_t number, bool is_applied) {
    region::StreamAck ack;
    (is_applied ? ack.applied : ack.logged).emplace_back(number, number);
    return streams.count(from, ack, node.peers);
  }

  region::NodeStreams& streams = node.work.streams;
  const region::StreamRoute route{epoch, {second, third}, partition.id, 2};
  Dot last{dot.actor, 0};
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

TEST_CASE_METHOD(StreamRig, "node streams: all replicas keep up, the coordinator gets one vote", "[region]") {
  const uint64_t number = add();
  CHECK(votes(second, number, false).empty());
  const auto quorum_votes = streams.count_durable({1}, node.peers);
  REQUIRE(quorum_votes.size() == 1);
  CHECK(quorum_votes[0].kind == region::StreamVote::Kind::quorum);
  CHECK(votes(third, number, false).empty());
  CHECK(votes(second, number, true).empty());
  CHECK(streams.take_complete(route).empty());
  CHECK(votes(third, number, true).empty());
  CHECK(streams.take_complete(route).contains(dot));
  CHECK_FALSE(streams.has_votes(route));
}

TEST_CASE_METHOD(StreamRig, "node streams: a replica repeats itself or has no vote, there is no quorum",
                 "[region]") {
  const uint64_t number = add();
  CHECK(votes(second, number, false).empty());
  CHECK(votes(second, number, true).empty());
  hear(third, false);
  CHECK(votes(third, number, false).empty());
}

TEST_CASE_METHOD(StreamRig, "node streams: a peer takes minutes, the coordinator gets each vote",
                 "[region]") {
  const uint64_t number = add();
  votes(second, number, false);
  const Instant later = term.now() + Duration::seconds(600);
  CHECK(streams.take_overdue(later) == std::vector{route.partition});
  CHECK(streams.release(route).size() == 1);
  streams.tick_second(later);
  CHECK(votes(third, number, false).size() == 1);
}

TEST_CASE_METHOD(StreamRig, "node streams: the window is full, only an old or overtaken update leaves",
                 "[region]") {
  while (streams.make_room(term.now(), node.peers)) add();
  REQUIRE(last.counter == region::kStreamUpdatesMax);
  streams.count_durable({1}, node.peers);
  const Instant later = term.now() + Duration::seconds(4);
  CHECK_FALSE(streams.make_room(later, node.peers));
  streams.release(route);
  CHECK_FALSE(streams.make_room(term.now(), node.peers));
  CHECK(streams.make_room(later, node.peers));
  const uint64_t number = add();
  for (const NodeNumber peer : route.recipients) votes(peer, number, true);
  CHECK(streams.make_room(term.now(), node.peers));
}

TEST_CASE_METHOD(StreamRig, "node streams: a follower joins the lane, earlier updates are not its own",
                 "[region]") {
  node.compatibility.required = node.compatibility.lowest_up = region::kForms;
  region::StreamLane lane(term);
  hear(third, false);
  enter(dot, "k");
  REQUIRE(lane.add_newest(dot).size() == 1);
  quorum.find(third)->stream.note_sent(term.now(), partition.backlog, partition.backlog.end());
  lane.close();
  hear(third, true);
  enter({dot.actor, 2}, "l");
  REQUIRE(lane.add_newest({dot.actor, 2}).size() == 2);
  streams.count_durable(store.log_end(), node.peers);
  votes(second, 1, true);
  lane.close();
  CHECK(quorum.find(third)->stream.acked().empty());
}

TEST_CASE("node streams: a report names gaps, repeats or another process, none of them commits", "[region]") {
  region::ReceivedNumbers streams;
  const region::StreamSource source{NodeNumber{2}, 7};
  const region::StreamCommit all{{{0, UINT64_MAX}, {0, UINT64_MAX}}};
  streams.add(source, {3, {}, {}});
  streams.add(source, {9, {}, {}});
  CHECK(streams.take_committed({source.node, 8}, all).empty());
  CHECK(streams.take_committed(source, all).size() == 2);
  CHECK(streams.take_committed(source, all).empty());
}
