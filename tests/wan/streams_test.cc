// The streams between two regions, without the rest of a node.
#include "wan/core/streams.h"

#include <catch2/catch.hpp>

#include "tests/wan/two_regions.h"

using namespace atolldb;
using atolldb::testing::TwoRegions;

TEST_CASE("streams: an update is made in one region, the other gets it once and acknowledges it", "[wan]") {
  TwoRegions regions;
  regions.a.set("k", "v");
  REQUIRE(regions.run_until([&] { return regions.a.all_acknowledged(); }));
  CHECK(regions.b.get("k") == "v");
  regions.run_for(Duration::seconds(60));
  CHECK(regions.b.updates_received() == 1);
  CHECK(regions.a.updates_received() == 0);
}

TEST_CASE("streams: the link is cut and heals, both regions get what was lost and what was written meanwhile",
          "[wan]") {
  TwoRegions regions;
  regions.a.set("first", "1");
  REQUIRE(regions.run_until([&] { return regions.a.all_acknowledged(); }));
  regions.a.set("on its way", "2");
  regions.run_for(TwoRegions::kStep);
  regions.cut();
  regions.a.set("from a", "3");
  regions.b.set("from b", "4");
  regions.run_for(Duration::seconds(20));
  CHECK(regions.b.updates_received() == 1);
  regions.heal();
  CHECK(regions.run_until([&] { return regions.a.all_acknowledged() && regions.b.all_acknowledged(); }));
  CHECK(regions.b.get("on its way") == "2");
  CHECK(regions.b.get("from a") == "3");
  CHECK(regions.a.get("from b") == "4");
}

TEST_CASE("streams: the outbox has lost what the other region lacks, that region pulls the partition",
          "[wan]") {
  TwoRegions regions;
  regions.cut();
  regions.a.set("lost", "1");
  regions.a.drop_log();
  regions.a.set("kept", "2");
  regions.heal();
  CHECK(regions.run_until([&] { return regions.b.get("lost") == "1"; }));
  CHECK(regions.b.get("kept") == "2");
  regions.run_for(Duration::seconds(60));
  CHECK(regions.b.pulls_done() == 1);
  CHECK(regions.a.pulls_done() == 0);
}

TEST_CASE("streams: updates come before those that they lack, all of them enter", "[wan]") {
  TwoRegions regions;
  crdt::Site issuer(9);
  std::vector<Bytes> deltas;
  std::optional<Dot> before;
  for (const char* value : {"1", "2", "3"}) {
    crdt::Delta delta = *issuer.set("k", value).delta;
    if (before) delta.after.insert(*before);
    before = delta.dot();
    deltas.insert(deltas.begin(), crdt::encode(delta));
  }
  Bytes message;
  encode(wan::Batch{atolldb::testing::MemoryRegion::kPartition, {deltas.begin(), deltas.end()}}, message);
  regions.b.handle_message({Instant{0}, 1'000}, message);
  CHECK(regions.b.get("k") == "3");
}

TEST_CASE("streams: a region has no room, it takes removes alone and the rest once there is room", "[wan]") {
  TwoRegions regions;
  regions.a.set("old", "1");
  REQUIRE(regions.run_until([&] { return regions.b.get("old") == "1"; }));
  regions.b.set_room(false);
  regions.a.set("new", "2");
  regions.a.del("old");
  CHECK(regions.run_until([&] { return regions.b.get("old").empty(); }));
  regions.run_for(Duration::seconds(1));
  CHECK(regions.b.get("new").empty());
  regions.b.set_room(true);
  CHECK(regions.run_until([&] { return regions.b.get("new") == "2"; }, Duration::millis(100)));
}

TEST_CASE("streams: a marker overtakes the update that it names, a session waits until both are there",
          "[wan]") {
  TwoRegions regions;
  regions.link.delays = [](wan::MessageType type) { return type == wan::MessageType::batch; };
  regions.a.set("k", "v");
  regions.b.wait_for(regions.a.entered());
  regions.run_for(Duration::seconds(1));
  CHECK(regions.b.waits());
  regions.link.delays = {};
  CHECK(regions.run_until([&] { return !regions.b.waits(); }));
  CHECK(regions.b.get("k") == "v");
}

TEST_CASE("streams: a region has lost its own update and has no room at first, it pulls the update later",
          "[wan]") {
  TwoRegions regions;
  crdt::Site lost_disk(raw(regions.b.self()));
  const Bytes delta = crdt::encode(*lost_disk.set("k", "v").delta);
  Bytes message;
  encode(wan::Batch{atolldb::testing::MemoryRegion::kPartition, {delta}}, message);
  regions.a.handle_message({Instant{0}, 1'000}, message);
  regions.b.set_room(false);
  regions.run_for(Duration::seconds(40));
  REQUIRE(regions.b.get("k").empty());
  regions.b.set_room(true);
  CHECK(regions.run_until([&] { return regions.b.get("k") == "v"; }, Duration::seconds(5)));
  regions.run_for(Duration::seconds(60));
  CHECK(regions.b.pulls_done() == 1);
}

TEST_CASE("streams: the receiver lags steadily behind the watermarks, it reports that lag", "[wan]") {
  const uint64_t lag_s = GENERATE(2U, 60U);
  constexpr PartitionId kPartition = atolldb::testing::MemoryRegion::kPartition;
  TwoRegions regions;
  regions.run_for(Duration::seconds(2));
  const auto deliver = [&regions](const auto& message) {
    Bytes bytes;
    encode(message, bytes);
    regions.b.handle_message({Instant{0} + Duration::seconds(2), 3'000}, bytes);
  };
  crdt::Site sender(raw(regions.a.self()));
  std::vector<Bytes> deltas;
  for (uint64_t second = 0; second < 300; ++second) {
    deltas.push_back(crdt::encode(*sender.set("k", "v").delta));
    if (second >= lag_s) deliver(wan::Batch{kPartition, {deltas[second - lag_s]}});
    deliver(wan::Marker{kPartition, crdt::Hlc{(second + 1) * 1'000 << 16}, sender.replica.clock()});
  }
  CHECK(regions.b.behind_ms() >= lag_s * 1'000);
  CHECK(regions.b.behind_ms() <= lag_s * 1'250);
}
