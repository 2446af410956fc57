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
  regions.link.is_paced = GENERATE(true, false);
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

TEST_CASE(
    "streams: an update waits for a prerequisite that was lost on its way, the sender repeats it (rule 117)",
    "[wan]") {
  TwoRegions regions;
  regions.link.is_paced = GENERATE(true, false);
  regions.a.set("first", "1");
  REQUIRE(regions.run_until([&] { return regions.a.all_acknowledged(); }));
  bool is_sent = false;
  regions.link.delays = [&](wan::MessageType type) {
    const bool has_updates = type == wan::MessageType::batch || type == wan::MessageType::parcel;
    is_sent = is_sent || has_updates;
    return has_updates;
  };
  regions.a.set("destination", "job");
  REQUIRE(regions.run_until([&] { return is_sent; }));
  regions.link.set_up(false);
  regions.link.set_up(true);
  regions.link.delays = nullptr;
  regions.a.set_after_previous("source", "empty");
  CHECK(regions.run_until([&] { return regions.a.all_acknowledged(); }));
  CHECK(regions.b.get("destination") == "job");
  CHECK(regions.b.get("source") == "empty");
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

TEST_CASE("streams: a new coordinator pulls the partition, the sender learns that without a further write",
          "[wan]") {
  TwoRegions regions;
  regions.a.set("first", "1");
  REQUIRE(regions.run_until([&] { return regions.a.all_acknowledged(); }));
  regions.run_for(Duration::seconds(5));
  regions.a.set("lost", "2");
  regions.a.drop_log();
  regions.b.forget_streams();
  REQUIRE(regions.run_until([&] { return regions.b.get("lost") == "2"; }));
  CHECK(regions.run_until([&] { return regions.a.lag().dots == 0; }));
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
  regions.link.is_paced = GENERATE(true, false);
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
  regions.link.delays = [](wan::MessageType type) { return type == wan::MessageType::parcel; };
  regions.a.set("k", "v");
  regions.b.wait_for(regions.a.last_entered_stamp());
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

TEST_CASE("streams: the cluster agrees on parcels while batches are in flight, each update arrives once",
          "[wan]") {
  TwoRegions regions;
  for (int i = 0; i < 100; ++i) {
    regions.link.is_paced = i >= 50;
    regions.a.set("k", std::to_string(i));
    regions.run_for(TwoRegions::kStep);
  }
  REQUIRE(regions.run_until([&] { return regions.a.all_acknowledged(); }, Duration::seconds(1)));
  CHECK(regions.b.updates_received() == 100);
}

TEST_CASE("streams: updates wait, the sender says whether the link or the receiver is the limit", "[wan]") {
  using Limit = wan::Streams::Limit;
  const Limit limit = GENERATE(Limit::link, Limit::receiver);
  TwoRegions regions;
  regions.a.set("first", "1");
  regions.run_for(Duration::seconds(2));
  CHECK(regions.a.lag().round_trip_ms == 10);
  CHECK(regions.a.lag().limit == Limit::none);
  regions.b.set_room(limit != Limit::receiver);
  if (limit == Limit::link)
    regions.link.delays = [](wan::MessageType type) { return type == wan::MessageType::parcel; };
  regions.a.set("k", Bytes(100'000, 'v'));
  regions.run_for(Duration::seconds(2));
  CHECK(regions.a.lag().limit == limit);
}

TEST_CASE("streams: a sender reports its lag and falls silent, the receiver adds the silence", "[wan]") {
  TwoRegions regions;
  Bytes report;
  encode(wan::Shipped{0, {}, 29'000}, report);
  regions.b.handle_message({Instant{0}, 1'000}, report);
  Bytes after_restart;
  encode(wan::Shipped{.partitions = {}, .lag_ms = 0, .is_partial = true}, after_restart);
  regions.b.handle_message({Instant{0}, 1'000}, after_restart);
  CHECK(regions.b.lag().behind_ms == 29'000);
  regions.cut();
  regions.run_for(Duration::millis(10'500));
  CHECK(regions.b.lag().behind_ms / 1'000 == 39);
}

TEST_CASE("parcel: batches of each size class, the encoding in place equals the ordinary one", "[wan]") {
  const Bytes batches(GENERATE(0U, 255U, 256U, 65'535U, 65'536U), 'b');
  Bytes expected;
  encode(wan::Parcel{7, 300, 5, true, batches}, expected);
  CHECK(wan::encode_around({7, 300, 5, true}, Bytes(batches)) == expected);
}
