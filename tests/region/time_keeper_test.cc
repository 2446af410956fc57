#include "region/core/clocks/time_keeper.h"

#include <catch2/catch.hpp>

#include "region/core/clocks/first_time.h"

namespace atolldb::region {

namespace {

// The first of three nodes of one region. All wall clocks are right, and the peers have the right time.
struct KeptTime {
  KeptTime() { refresh(); }

  void refresh(uint64_t queued_ms = 0) {
    ClockSurvey survey{{reading_of(keeper.answer(now, 0), now, 0)}, {{}, {}, {}}, 3, 3};
    ClockAnswer answer;
    answer.has_time = true;
    answer.wall_ms = answer.agreed_ms = answer.data_ms = now.wall_ms - queued_ms;
    answer.decision = {1, {}, true, true};
    survey.readings.resize(3, reading_of(answer, now, static_cast<int64_t>(queued_ms)));
    for (ClockReading& one : survey.readings) one.is_local = true;
    keeper.refresh(now, survey, {});
  }

  Now now{Instant{1'000'000'000}, 1'800'000'000'000};
  AgreedTime time;
  TimeKeeper keeper{time};
};

}  // namespace

TEST_CASE("time: all wall clocks are right, nothing else moves the time (rule 67)", "[region]") {
  KeptTime at;
  SECTION("answers are delayed") { at.refresh(35'000); }
  SECTION("the monotonic clock jumps") {
    at.now.monotonic = at.now.monotonic + Duration::seconds(300);
    at.refresh();
  }
  SECTION("the monotonic clock stops") {
    at.now.wall_ms += 300'000;
    at.refresh();
  }
  SECTION("the machine is suspended, and then hears no peer") {
    at.now.wall_ms += 3'600'000;
    CHECK(at.keeper.note_suspended(Duration::seconds(3'600)));
    at.keeper.refresh(at.now, {{reading_of(at.keeper.answer(at.now, 0), at.now, 0)}, {RegionId{}}, 3, 3}, {});
  }
  CHECK(at.time.data_ms(at.now) == at.now.wall_ms);
  CHECK(at.time.lead == crdt::Lead{});
  at.refresh();
  CHECK(at.time.clock_ahead_ms == 0);
}

TEST_CASE("time: a node with a wrong clock inherits the time by a slow round trip (rule 67)", "[region]") {
  const Now now{Instant{1'000'000'000}, 1'800'000'000'000};
  const auto read_clock = [&now](uint64_t wall_ms, int64_t round_trip_ms, bool is_local) {
    ClockAnswer answer;
    answer.has_time = !is_local;
    answer.wall_ms = answer.agreed_ms = answer.data_ms = wall_ms;
    answer.decision = {1, {}, true, true};
    ClockReading reading = reading_of(answer, now, round_trip_ms);
    reading.is_local = is_local;
    return reading;
  };
  // The region has rebooted. This node's clock is wrong, and its question to another region was delayed.
  ClockSurvey survey;
  survey.nodes = 6;
  survey.local_nodes = 3;
  survey.readings = {read_clock(now.wall_ms + 47'000, 0, true), read_clock(now.wall_ms, 0, true),
                     read_clock(now.wall_ms, 0, true), read_clock(now.wall_ms - 100, 1'400, false)};
  const FirstTime first = choose_first_time(survey, now);
  CHECK(first.is_inherited);
  CHECK(time_at(first.agreed, now) == now.wall_ms);
}

TEST_CASE("time: a lead shrinks, durations and expiry times keep their meaning (rule 67)", "[region]") {
  const crdt::Lead lead{30, 100, 1'400};
  CHECK(lead.at(1'200) == 130);
  CHECK(lead.at(1'400) == 30);
  for (uint64_t real_ms = 1'000; real_ms < 1'500; ++real_ms) {
    const uint64_t data_ms = lead.to_data(real_ms), until_ms = lead.after(data_ms, 150);
    REQUIRE(lead.to_data(real_ms + 1) >= data_ms);
    REQUIRE(real_ms - lead.to_real(data_ms) <= 1);
    REQUIRE(lead.to_data(lead.to_real(data_ms)) == data_ms);
    REQUIRE(real_ms + 150 - lead.to_real(until_ms) <= 2);
    REQUIRE(150 - lead.between(data_ms, until_ms) <= 1);
    REQUIRE(lead.after(data_ms, 1) > data_ms);
  }
}

}  // namespace atolldb::region
