#pragma once
// One replica of a partition in a region of three, and its parts as a coordinator has them, for tests of
// those parts. The other replicas are heard as a test says.

#include <utility>
#include <vector>

#include "crdt/deltas/delta.h"
#include "crdt/types/strings/strings.h"
#include "region/core/formats/message.h"
#include "region/core/operations/replies.h"
#include "region/core/quorum/quorum.h"
#include "region/core/quorum/term.h"
#include "tests/region/open_store.h"
#include "tests/sim/world.h"

namespace atolldb::testing {

struct NoLog final : EventLog {
  void write(LogLevel, std::string_view) override {}
};

inline sim::WorldOptions three_replicas(uint32_t regions) {
  sim::WorldOptions options;
  options.regions = regions;
  options.partitions = 1;
  options.nodes = options.n = 3;
  options.r = options.w = 2;
  return options;
}

struct CoordinatorRig : OpenStore {
  explicit CoordinatorRig(uint32_t regions = 1) : topology(sim::make_topology(three_replicas(regions))) {
    node.own.start = node.own.random = 1;
    node.now.monotonic = Instant{1'000'000'000};
    hear(second, true), hear(third, true);
  }
  void hear(NodeNumber from, bool vote) {
    region::FrameHeader header;
    header.start = header.random = 1;
    header.vote = vote;
    node.peers.hear(node.now, from, header);
  }
  // The node runs for ten seconds and hears nobody. One leap of the clock would count as its own pause.
  void hear_nobody() {
    for (int step = 0; step < 100; ++step) {
      node.now.monotonic = node.now.monotonic + Duration::millis(100);
      node.peers.expire(node.now);
    }
  }
  void acknowledge(NodeNumber from, const Dot& update) {
    crdt::DotSet dots;
    dots.insert(update);
    quorum.find(from)->stream.acknowledge(node.now.monotonic, partition.backlog, dots);
  }
  // A write of `key` enters under `by`. One with a verdict, which `by` gave, waits for that to be settled.
  void enter(const Dot& update, BytesView key, region::Verdict verdict = region::Verdict::none,
             const Epoch& by = {1, NodeNumber{1}, 1}, BytesView value = "v") {
    const crdt::Hlc stamp{partition.stamp().value + 1};
    const auto mutation = crdt::strings::set(partition.data(), key, value, update, stamp);
    REQUIRE(mutation.has_value());
    const Bytes delta = crdt::encode(*mutation->delta);
    REQUIRE(partition.merge(by, {stamp, {}, delta, by, verdict, by}, *mutation->delta) ==
            region::Merged::merged);
  }
  // An exchange brings an update: rows and a dot, from which nobody knows its key.
  void bring(const Dot& update, BytesView key) {
    partition.data().apply(*crdt::strings::set(partition.data(), key, "v", update, {})->delta);
    partition.recount();
  }
  // Messages of one type that have left since this was last called, with whom they went to. All others are
  // dropped.
  template <typename Message>
  std::vector<std::pair<NodeNumber, Message>> sent() {
    struct Found : region::MessageHandler {
      using region::MessageHandler::on;
      void on(const Message& message) override { messages.push_back(message); }
      std::vector<Message> messages;
    };
    std::vector<std::pair<NodeNumber, Bytes>> frames;
    node.work.out.take_frames({}, frames);
    std::vector<std::pair<NodeNumber, Message>> out;
    for (const auto& [to, bytes] : frames) {
      BytesView frame = bytes;
      Found found;
      REQUIRE(region::decode_header(frame).has_value());
      REQUIRE(region::dispatch(frame, found));
      for (Message& message : found.messages) out.emplace_back(to, std::move(message));
    }
    return out;
  }
  std::vector<region::Response> answers() {
    std::vector<region::Response> out;
    for (auto& reply : node.work.out.take_replies()) out.push_back(std::move(reply.response));
    return out;
  }

  const NodeNumber self{1}, second{2}, third{3};
  const Epoch epoch{1, self, 1};
  const Dot dot{{self, 1, 1}, 1};
  const topology::Topology topology;
  NoLog log;
  region::NodeState node{topology, self, 1, store, log, {}, {}};
  region::Partition partition{node, node.work, node.journal, node.held, PartitionId{0}};
  region::Term term{node, node.work, partition, epoch, 0};
  region::Quorum& quorum = term.quorum;
  const region::Replies& replies = term.replies;
};

}  // namespace atolldb::testing
