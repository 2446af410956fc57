// The age of updates that no other region has, also after the log has dropped them.

#include "region/core/state/update_ages.h"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "tests/region/serving.h"

using namespace atolldb;

TEST_CASE("update ages: a day of updates, few groups remain and no update counts as younger", "[region]") {
  const Actor actor{NodeNumber{1}, 1, 1};
  const auto from = [&](uint64_t first, uint64_t last) {
    crdt::DotSet dots;
    dots.insert(actor, first, last);
    return dots;
  };
  constexpr uint64_t kMinutes = 1440;
  constexpr uint64_t kMinuteMs = 60'000;
  region::UpdateAges ages;
  for (uint64_t minute = 1; minute <= kMinutes; ++minute) ages.note(from(1, minute), minute * kMinuteMs);
  CHECK(ages.groups().size() == region::UpdateAges::kGroupsMax);
  CHECK(ages.oldest_ms(from(1, kMinutes)) == kMinuteMs);
  for (uint64_t minute = 1; minute < kMinutes; minute += 37) {
    const uint64_t age = kMinutes - *ages.oldest_ms(from(minute, kMinutes)) / kMinuteMs;
    CHECK(age >= kMinutes - minute);
    CHECK(age <= 2 * (kMinutes - minute));
  }
  CHECK_FALSE(ages.note({}, 0));
  CHECK(ages.groups().empty());
}

TEST_CASE("update ages: the outbox overflows and nodes restart, the oldest write keeps its age", "[region]") {
  atolldb::testing::WorldOptions options;
  options.regions = 2;
  options.partitions = 1;
  options.memtable_bytes = 64u << 10;
  options.log_bytes_max = 256u << 10;
  atolldb::testing::World world(options);
  atolldb::testing::start(world);
  const auto most = [&](const char* field) {
    int64_t found = 0;
    for (uint32_t i = 0; i < 3; ++i) {
      const auto status = nlohmann::json::parse(world.report(world.node(0, i), region::Op::status));
      found = std::max(found, status[field].get<int64_t>());
    }
    return found;
  };
  world.cut_regions(atolldb::testing::kEu, atolldb::testing::kUs);
  const Instant first = world.now();
  REQUIRE(world.set(world.node(0, 0), "first", "v").outcome == region::Outcome::done);
  world.run_for(Duration::seconds(20));
  for (int i = 0; i < 100; ++i)
    REQUIRE(world.set(world.node(0, 0), "k", Bytes(16'000, 'v')).outcome == region::Outcome::done);
  const auto check_age = [&] {
    world.run_for(Duration::seconds(12));
    REQUIRE(most("outbox_entries") < 100);
    CHECK(most("only_here") == 101);
    CHECK(std::abs(most("only_here_ms") - (world.now() - first).as_millis()) <= 1'500);
  };
  check_age();
  for (uint32_t i = 0; i < 3; ++i) world.kill(world.node(0, i));
  atolldb::testing::start(world);
  check_age();
  world.heal();
  CHECK(world.run_until([&] { return most("only_here_ms") == 0; }));
}
