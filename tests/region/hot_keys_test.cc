// The sketch of hot keys under simulated time, and the sum of several nodes' reports.

#include "region/core/state/hot_keys.h"

#include <catch2/catch.hpp>
#include <functional>

#include "crdt/base/prng.h"

namespace atolldb::region {
namespace {

Request request_on(Key key, Op op = Op::get) {
  Request request;
  request.op = op;
  request.key = std::move(key);
  return request;
}

struct Sketch {
  explicit Sketch(uint64_t seed = 1) : keys(placement, seed) { keys.tick(now); }

  // `next` makes the requests from their numbers. The sketch is ticked every 20 ms, as in a busy node.
  void run(int seconds, uint64_t per_second, const std::function<Request(uint64_t)>& next) {
    for (int step = 0; step < seconds * 50; ++step) {
      for (uint64_t i = 0; i < per_second / 50; ++i) keys.count(next(sent++));
      now = now + Duration::millis(20);
      keys.tick(now);
    }
  }
  HotReport report() const { return keys.report(now); }

  const Placement placement{};
  HotKeys keys;
  Instant now{1'000'000'000'000};
  uint64_t sent = 0;
};

double per_second(const RequestRates& rates) { return RequestRates::per_second(rates.all()); }

TEST_CASE("hot keys: 5 % of the requests among 100,000 keys, listed alone with its rate", "[region]") {
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    Sketch sketch(seed);
    Prng random(seed);
    sketch.run(12, 10'000, [&](uint64_t) {
      return request_on(random.chance(5, 100) ? "hot" : "key:" + std::to_string(random.below(100'000)));
    });
    const HotReport report = sum_of({sketch.report()});
    REQUIRE(report.keys.size() == 1);
    CHECK(report.keys[0].key.bytes() == "hot");
    CHECK(per_second(report.keys[0].rates) == Approx(500).epsilon(0.25));
    CHECK(report.partitions.at(0).partition == sketch.placement.place("hot").partition);
    CHECK(per_second(report.total) == Approx(10'000).epsilon(0.05));
  }
}

TEST_CASE("hot keys: a workload with the period of the sampling, every key has its rate", "[region]") {
  Sketch sketch;
  sketch.run(10, uint64_t{500} * HotKeys::kSampledOneIn,
             [](uint64_t i) { return request_on(std::to_string(i % HotKeys::kSampledOneIn)); });
  const HotReport report = sketch.report();
  REQUIRE(report.keys.size() == HotKeys::kSampledOneIn);
  for (const HotKey& key : report.keys) CHECK(per_second(key.rates) == Approx(500).epsilon(0.25));
}

TEST_CASE("hot keys: light traffic, counted exactly by database and kind", "[region]") {
  Sketch sketch;
  const Bytes longest(kKeyBytesMax, 'k');
  for (int i = 0; i < 5; ++i) {
    sketch.keys.count(request_on(Key(longest, 0)));
    sketch.keys.count(request_on(Key(longest, 15), Op::set));
    sketch.keys.count(request_on(Key(longest, 15)));
    // None of these uses a key of a user.
    sketch.keys.count(request_on(longest + "x"));
    sketch.keys.count(request_on("atoll:topology:1"));
    sketch.keys.count(request_on("partition", Op::dump));
    sketch.keys.count(request_on("", Op::conflicts));
  }
  auto report = decode_hot_report(encode_hot_report(sketch.report()));
  REQUIRE(report);
  REQUIRE(report->keys.size() == 2);
  CHECK(report->keys[0].key.database() == 15);
  CHECK(report->keys[0].rates.reads == 5'000);
  CHECK(report->keys[0].rates.writes == 5'000);
  CHECK(report->total.all() == 15'000);
  report->keep_hottest(1, 0);
  REQUIRE(report->keys.size() == 1);
  CHECK(report->keys[0].key.starts_with(longest.substr(0, HotKeys::kShownBytesMax) + "..."));
  CHECK(report->keys[0].rates.writes == 0);
}

TEST_CASE("hot keys: more busy keys than fit, no rate includes the requests of another key", "[region]") {
  Sketch sketch;
  sketch.run(3, 100'000, [](uint64_t i) { return request_on(std::to_string(i / 200)); });
  const HotReport report = sketch.report();
  CHECK(report.keys.size() == HotKeys::kReportedMax);
  CHECK(per_second(report.keys.at(0).rates) * 3 < 200 * 2.5);  // Sampling alone explains this much.
}

TEST_CASE("hot keys: the load ends or the process is paused, the key is forgotten", "[region]") {
  Sketch sketch;
  sketch.run(2, 1'000, [](uint64_t) { return request_on("hot"); });
  CHECK(per_second(sketch.report().keys.at(0).rates) == Approx(1'000).epsilon(0.25));
  CHECK(sketch.keys.report(sketch.now + Duration::seconds(60)).keys.empty());
  sketch.run(10, 0, {});
  CHECK(sketch.report().keys.empty());
  CHECK(sketch.report().partitions.empty());
}

TEST_CASE("hot keys: reports of several nodes, rates are added and coordinators are named", "[region]") {
  const PartitionId first{1}, second{2};
  HotReport one, other;
  one.keys = {{"a", first, "", {30, 0}}, {"b", second, "", {20, 0}}};
  one.partitions = {{first, "", {30, 0}}, {second, "", {20, 0}}, {PartitionId{3}, "eu-1", {}}};
  other.keys = {{"b", second, "", {0, 20}}};
  other.partitions = {{second, "", {0, 20}}, {second, "eu-2", {}}};
  const HotReport sum = sum_of({one, other});
  REQUIRE(sum.keys.size() == 2);
  CHECK(sum.keys[0].key.bytes() == "b");
  CHECK(sum.keys[0].rates.all() == 40);
  CHECK(sum.keys[0].coordinator == "eu-2");
  CHECK(sum.keys[1].coordinator.empty());
  REQUIRE(sum.partitions.size() == 2);
  CHECK(sum.partitions[0].partition == second);
}

}  // namespace
}  // namespace atolldb::region
