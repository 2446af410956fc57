// A region that cannot take what another one sends, for lack of room or because a takeover collects verdicts,
// keeps what it has room for, and it enters as soon as it may. What it drops, and a replica that has no room
// for what its coordinator sends, comes again when they can take it, and not when the sender's patience ends.

#include <algorithm>
#include <catch2/catch.hpp>
#include <memory>
#include <nlohmann/json.hpp>

#include "region/core/formats/message.h"
#include "tests/region/frames.h"
#include "tests/region/serving.h"
#include "tests/region/world.h"
#include "wan/core/message.h"

using namespace atolldb;
using atolldb::testing::has;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using region::Outcome;

namespace {

WorldOptions with_little_room() {
  WorldOptions options;
  options.nodes = options.n = options.r = options.w = 1;
  options.partitions = 64;
  options.memtable_bytes = 64u << 10;
  options.wan_delay_us = 1'000;
  return options;
}

nlohmann::json status_of(World& world, NodeNumber node) {
  return nlohmann::json::parse(world.report(node, region::Op::status));
}

// Whether a frame says that what was dropped is to come again.
bool invites(BytesView frame) {
  struct Acks : wan::MessageHandler {
    void on(const wan::Ack& m) override { again = again || m.again; }
    bool again = false;
  };
  struct Look : region::MessageHandler {
    void on_wan(BytesView message) override { (void)wan::dispatch(message, acks); }
    Acks acks;
  } look;
  if (region::decode_header(frame)) (void)region::dispatch(frame, look);
  return look.acks.again;
}

// The partition of an append to a replica.
std::optional<PartitionId> append_to(BytesView frame) {
  struct Look : region::MessageHandler {
    void on(const region::Append& m) override { partition = m.partition; }
    std::optional<PartitionId> partition;
  } look;
  if (region::decode_header(frame)) (void)region::dispatch(frame, look);
  return look.partition;
}

region::Request patient(region::Op op, Bytes key, Bytes value = {}) {
  region::Request request;
  request.op = op;
  request.key = std::move(key);
  request.value = std::move(value);
  request.deadline_ms = 30'000;
  return request;
}

PartitionId partition_of(const World& world, const Bytes& key) {
  return world.topology().placement.place(key).partition;
}

// In the first region a takeover of the key's partition waits until `open` for another replica to get a
// verdict: the partition takes nothing. Returns who takes over.
NodeNumber take_over_without_verdict(World& world, const Bytes& key, const bool& open) {
  REQUIRE(world.set(world.node(0, 0), key, "a").outcome == Outcome::done);
  REQUIRE(world.run_until([&] { return world.converged(); }));
  // First and another one have a conditional write, and only first has heard that it is settled.
  const NodeNumber first = world.call(world.node(0, 0), patient(region::Op::route, key)).coordinator;
  const NodeNumber third = world.node(0, first == world.node(0, 2) ? 0 : 2);
  world.loses = [=](NodeNumber from, NodeNumber to, BytesView frame) {
    return from == first && (to == third || has(frame, region::MessageType::progress));
  };
  REQUIRE(world.call(first, patient(region::Op::append, key, "b")).number == 2);
  for (uint32_t i = 0; i < 3; ++i) world.kill(world.node(0, i), false);
  // First takes over again with third.
  const auto kept_back = std::make_shared<int>(0);
  world.loses = [=, &open, partition = partition_of(world, key)](NodeNumber from, NodeNumber to,
                                                                 BytesView frame) {
    if (open || from != first || to != third || append_to(frame) != partition) return false;
    return ++*kept_back, true;
  };
  world.start(first);
  world.start(third);
  REQUIRE(world.run_until([&] { return *kept_back == 2; }));
  return first;
}

// How many updates of another region a frame brings. They lie in a message of region/core.
size_t updates_in(BytesView frame) {
  struct Look : region::MessageHandler {
    void on_wan(BytesView message) override { (void)wan::dispatch(message, batches); }
    struct Batches : wan::MessageHandler {
      void on(const wan::Parcel& m) override {
        wan::each_batch(m.batches, [this](const wan::Batch& batch, BytesView) { on(batch); });
      }
      void on(const wan::Batch& m) override { updates += m.deltas.size(); }
      size_t updates = 0;
    } batches;
  } look;
  if (region::decode_header(frame)) (void)region::dispatch(frame, look);
  return look.batches.updates;
}

void set_many(World& world, int first, int count, size_t bytes, Duration between) {
  std::vector<uint64_t> sent;
  for (int i = first; i < first + count; ++i) {
    region::Request request;
    request.op = region::Op::set;
    request.key = "k" + std::to_string(i);
    request.value = Bytes(bytes, 'v');
    sent.push_back(world.send(world.node(0, 0), std::move(request)));
    world.run_for(between);
  }
  const auto done = [&](uint64_t c) {
    return world.response(c) && world.response(c)->outcome == Outcome::done;
  };
  REQUIRE(world.run_until([&] { return std::all_of(sent.begin(), sent.end(), done); }, Duration::seconds(2)));
}

}  // namespace

TEST_CASE("streams: a region's checkpoints lag for moments, it is behind no longer than its disk takes",
          "[region]") {
  World world(with_little_room());
  start(world);
  world.run_for(Duration::seconds(2));
  const NodeNumber slow = world.node(1, 0);
  world.set_sync_time(slow, Duration::millis(4));  // a checkpoint takes 20 of them
  bool lacked_room = false;
  for (int i = 0; i < 3'000; i += 100) {
    set_many(world, i, 100, 500, Duration::micros(200));
    lacked_room = lacked_room || !status_of(world, slow)["has_room"].get<bool>();
  }
  CHECK_FALSE(lacked_room);  // The streams leave room for local clients (rule 81).
  const Instant ended = world.now();
  require_converged(world);
  const int64_t took_ms = (world.now() - ended).ns / 1'000'000;
  CAPTURE(took_ms);
  CHECK(took_ms < 4'000);
  const auto to = status_of(world, world.node(0, 0))["regions"];
  for (const auto& [name, region] : to.items()) {
    CAPTURE(name);
    CHECK(region["streams_stalled"] == 0);
    CHECK(region["exchanges"] == 0);
  }
}

TEST_CASE("streams: a merge lasts longer than a request may wait, no write fails and the store keeps room",
          "[region]") {
  WorldOptions options = with_little_room();
  options.memtable_bytes = 1U << 20;
  World world(options);
  start(world);
  world.run_for(Duration::seconds(2));
  const NodeNumber slow = world.node(1, 0), writer = world.node(GENERATE(0U, 1U), 0);
  world.set_sync_time(slow, Duration::millis(15));  // A merge step takes 20 times as long.
  world.disk(slow).merge_steps = 35;
  for (int i = 0; i < 300; ++i) {
    const Instant began = world.now();
    REQUIRE(world.set(writer, "k" + std::to_string(i), Bytes(8'000, 'v')).outcome == Outcome::done);
    REQUIRE(world.now() - began < Duration::seconds(1));
    if (world.disk(slow).merge_steps > 0) REQUIRE(status_of(world, slow)["has_room"].get<bool>());
    if (writer != slow) world.run_for(Duration::millis(15));
  }
  if (writer == slow) CHECK(status_of(world, slow)["slowed"].get<int>() > 0);
  require_converged(world);
}

TEST_CASE("streams: a region's disk is full for long, gets everything as soon as there is space, and once",
          "[region]") {
  World world(with_little_room());
  start(world);
  world.run_for(Duration::seconds(2));
  const NodeNumber full = world.node(2, 0);
  world.disk(full).capacity_bytes = 0;
  size_t came = 0;
  world.loses = [&](NodeNumber from, NodeNumber to, BytesView frame) {
    if (from == world.node(0, 0) && to == full) came += updates_in(frame);
    return false;
  };
  for (int round = 0; round < 30; ++round) {
    set_many(world, round * 40, 40, 300, Duration::micros(500));
    world.run_for(Duration::seconds(1));
  }
  CHECK_FALSE(status_of(world, full)["has_room"].get<bool>());
  CHECK_FALSE(world.converged());
  world.disk(full).capacity_bytes = UINT64_MAX;
  require_converged(world, Duration::seconds(2));
  CHECK(came >= 1'200);
  CHECK(came < 1'300);  // what had entered when there was room, and could not settle
}

TEST_CASE("streams: the word that there is room is lost, it is said again before the sender's patience ends",
          "[region]") {
  WorldOptions options = with_little_room();
  options.partitions = 1;
  options.regions = 4;
  World world(options);
  start(world);
  world.run_for(Duration::seconds(2));
  const NodeNumber full = world.node(1, 0), dropped = world.node(3, 0);
  world.disk(full).capacity_bytes = 0;
  // The first enters, and the second is all that is kept until there is room.
  for (const NodeNumber node : {world.node(0, 0), world.node(2, 0), dropped}) {
    REQUIRE(world.set(node, "k" + std::to_string(raw(node)), Bytes(9u << 20, 'v')).outcome == Outcome::done);
    world.run_for(Duration::millis(100));
  }
  world.run_for(Duration::seconds(5));
  size_t lost = 0;
  world.loses = [&](NodeNumber from, NodeNumber to, BytesView frame) {
    const bool one = lost == 0 && from == full && to == dropped && invites(frame);
    lost += one ? 1 : 0;
    return one;
  };
  world.disk(full).capacity_bytes = UINT64_MAX;
  REQUIRE(world.run_until([&] { return lost > 0; }));
  require_converged(world, Duration::seconds(2));
  CHECK(status_of(world, dropped)["regions"]["r1"]["streams_stalled"] == 0);
}

TEST_CASE("streams: a delta comes while a takeover collects verdicts, it is asked for once they are there",
          "[region]") {
  WorldOptions options;
  options.regions = 2;
  options.partitions = 1;
  options.wan_delay_us = 1'000;
  World world(options);
  start(world);
  bool open = false;
  const NodeNumber first = take_over_without_verdict(world, "k", open);
  world.run_for(Duration::seconds(3));  // of four, until the verdict is sent once more
  bool came = false;
  world.loses = [&, keeps_back = world.loses](NodeNumber from, NodeNumber to, BytesView frame) {
    came = came || (to == first && updates_in(frame) > 0);
    return keeps_back(from, to, frame);
  };
  REQUIRE(world.set(world.node(1, 0), "x", "1").outcome == Outcome::done);
  const uint64_t waits = world.send(first, patient(region::Op::set, "y", "1"));
  world.run_for(Duration::millis(100));
  REQUIRE(came);
  REQUIRE_FALSE(world.response(waits));
  open = true;
  REQUIRE(world.run_until([&] { return world.response(waits).has_value(); }, Duration::seconds(2)));
  CHECK(world.run_until([&] { return world.get(first, "x").found; }, Duration::millis(200)));
}

TEST_CASE("streams: a partition takes nothing and what comes for it fills the room, the others go on",
          "[region]") {
  WorldOptions options;
  options.regions = 2;
  options.partitions = 2;
  options.wan_delay_us = 1'000;
  World world(options);
  start(world);
  const Bytes stuck = "k";
  std::vector<Bytes> others;
  for (int i = 0; others.size() < 5; ++i)
    if (const Bytes key = "x" + std::to_string(i); partition_of(world, key) != partition_of(world, stuck))
      others.push_back(key);
  const bool open = false;
  const NodeNumber first = take_over_without_verdict(world, stuck, open), far = world.node(1, 0);
  REQUIRE(world.set(far, stuck, Bytes(9u << 20, 'v')).outcome == Outcome::done);  // more than may wait
  world.run_for(Duration::seconds(1));
  for (const Bytes& key : others) world.send(far, patient(region::Op::set, key, Bytes(150'000, 'b')));
  for (const Bytes& key : others) {
    CAPTURE(key);
    CHECK(world.run_until([&] { return world.get(first, key).found; }, Duration::seconds(5)));
  }
  const uint64_t waits = world.send(first, patient(region::Op::get, stuck));
  world.run_for(Duration::seconds(1));
  CHECK_FALSE(world.response(waits));  // else this test tests nothing
}

TEST_CASE("streams: a replica's word that it has room is lost, it is said again before patience ends",
          "[region]") {
  WorldOptions options;
  options.regions = 1;
  options.w = 3;
  options.r = 1;
  options.partitions = 1;
  options.memtable_bytes = 64u << 10;
  World world(options);
  start(world);
  region::Request route;
  route.op = region::Op::route;
  route.key = "k";
  const NodeNumber first = world.call(world.node(0, 0), route).coordinator;
  const NodeNumber slow = world.node(0, first == world.node(0, 1) ? 2 : 1);
  world.set_sync_time(slow, Duration::millis(4));  // a checkpoint takes 20 of them
  size_t lost = 0;
  world.loses = [&](NodeNumber from, NodeNumber, BytesView frame) {
    const bool one = lost == 0 && from == slow && has(frame, region::MessageType::send_again);
    lost += one ? 1 : 0;
    return one;
  };
  std::vector<uint64_t> sent;
  for (int i = 0; i < 250; ++i) {
    region::Request request;
    request.op = region::Op::set;
    request.key = "k" + std::to_string(i);
    request.value = Bytes(500, 'v');
    sent.push_back(world.send(first, std::move(request)));
    world.run_for(Duration::micros(200));
  }
  REQUIRE(world.run_until([&] { return lost == 1; }, Duration::millis(500)));
  const auto done = [&](uint64_t one) {
    return world.response(one) && world.response(one)->outcome == Outcome::done;
  };
  CHECK(world.run_until([&] { return std::all_of(sent.begin(), sent.end(), done); }, Duration::seconds(1)));
}

TEST_CASE("streams: a region was away, what is lost when it is back is waited for as long as ever",
          "[region]") {
  World world([] {
    WorldOptions options;
    options.regions = 2;
    options.nodes = options.n = options.r = options.w = 1;
    options.partitions = 1;
    options.wan_delay_us = 1'000;
    return options;
  }());
  start(world);
  world.run_for(Duration::seconds(2));
  const NodeNumber here = world.node(0, 0), away = world.node(1, 0);
  REQUIRE(world.set(here, "k", "1").outcome == Outcome::done);
  for (int i = 0; i < 3; ++i) {  // each time something is under way to it
    world.kill(away);
    REQUIRE(world.set(here, "k", "2").outcome == Outcome::done);
    world.run_for(Duration::seconds(8));
    size_t lost = 0;
    world.loses = [&](NodeNumber from, NodeNumber, BytesView frame) {
      const bool one = lost == 0 && from == here && updates_in(frame) > 0;
      lost += one ? 1 : 0;
      return one;
    };
    world.start(away);
    REQUIRE(world.run_until([&] { return lost == 1; }));
    CHECK(world.run_until([&] { return world.converged(); }, Duration::millis(4'500)));
    world.loses = {};
    require_converged(world);
  }
}

// Its clients' writes would wait behind all that. What waits is not sent again and again meanwhile.
TEST_CASE(
    "streams: replicas do not keep up with another region, so much of that enters, and all comes once"
    " (hazard 79)",
    "[region]") {
  WorldOptions options;
  options.regions = 2;
  options.partitions = 1;
  options.wan_delay_us = 1'000;
  World world(options);
  start(world);
  world.run_for(Duration::seconds(2));
  const auto in_first = [&](NodeNumber node) {
    return node == world.node(0, 0) || node == world.node(0, 1) || node == world.node(0, 2);
  };
  size_t came = 0;
  bool keep_up = false;
  world.loses = [&](NodeNumber from, NodeNumber to, BytesView frame) {
    if (in_first(to)) return false;
    if (in_first(from)) came += updates_in(frame);
    return !keep_up && has(frame, region::MessageType::append);
  };
  set_many(world, 0, 60, 10'000, Duration::millis(10));
  world.run_for(Duration::millis(500));
  int unsettled = 0;
  for (uint32_t i = 0; i < 3; ++i)
    unsettled = std::max(unsettled, status_of(world, world.node(1, i))["unsettled"].get<int>());
  CHECK(unsettled > 5);
  CHECK(unsettled < 15);  // 128 KiB
  keep_up = true;
  require_converged(world);
  CHECK(came == 60);
}

// Deletes are what makes room; they came behind a write that needs some.
TEST_CASE("streams: a region's disk is full, deletes of another one make room (hazard 28)", "[region]") {
  WorldOptions options = with_little_room();
  options.regions = 2;
  options.partitions = 1;
  options.memtable_bytes = 8u << 10;
  World world(options);
  start(world);
  world.run_for(Duration::seconds(2));
  const NodeNumber here = world.node(0, 0), full = world.node(1, 0);
  set_many(world, 0, 100, 1'000, Duration::millis(1));
  world.run_for(Duration::seconds(3));
  world.disk(full).capacity_bytes = world.disk(full).used_bytes() + 200'000;
  int written = 100;
  for (; status_of(world, full)["has_room"].get<bool>(); ++written)
    set_many(world, written, 1, 1'000, Duration::millis(5));
  set_many(world, written, 10, 1'000, Duration::millis(1));
  world.run_for(Duration::seconds(5));
  REQUIRE_FALSE(world.converged());
  for (int i = 0; i < written; ++i)
    REQUIRE(call(world, here, region::Op::del, "k" + std::to_string(i)).outcome == Outcome::done);
  require_converged(world, Duration::seconds(20));
}

TEST_CASE("streams: more comes at once than may enter, a busy partition does not fall behind", "[region]") {
  WorldOptions options;
  options.regions = 2;
  options.partitions = 1;
  options.wan_delay_us = 100'000;
  options.memtable_bytes = 64u << 20;
  World world(options);
  start(world);
  world.run_for(Duration::seconds(2));
  for (uint32_t i = 0; i < 3; ++i) world.set_sync_time(world.node(1, i), Duration::millis(5));
  uint64_t behind = 0;
  for (int i = 0; i < 200; ++i) {  // 2 MB/s: 400 KB are always on their way
    region::Request request;
    request.op = region::Op::set;
    request.key = "k" + std::to_string(i);
    request.value = Bytes(100'000, 'v');
    (void)world.send(world.node(0, 0), std::move(request));
    world.run_for(Duration::millis(50));
  }
  for (uint32_t i = 0; i < 3; ++i)
    behind += status_of(world, world.node(0, i))["regions"]["r1"]["lag_entries"].get<uint64_t>();
  CHECK(behind < 40);
}
