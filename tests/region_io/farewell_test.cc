// The steps by which a removed node parts from its clients.

#include "region/io/net/farewell.h"

#include <catch2/catch.hpp>

namespace atolldb::region {
namespace {

bool still_finishing() { return true; }
bool has_finished() { return false; }
Instant at_second(int64_t seconds) { return Instant{0} + Duration::seconds(seconds); }

TEST_CASE("farewell: a node is removed, it gives notice, closes its connections and only then drains",
          "[region]") {
  Farewell farewell(Duration::seconds(30));
  CHECK(farewell.next(at_second(0), false, still_finishing) == Farewell::Step::none);
  CHECK(farewell.next(at_second(1), true, still_finishing) == Farewell::Step::give_notice);
  CHECK(farewell.next_deadline() == at_second(31));
  CHECK(farewell.next(at_second(30), true, has_finished) == Farewell::Step::none);
  CHECK(farewell.next(at_second(31), true, still_finishing) == Farewell::Step::close_connections);
  CHECK(farewell.next(at_second(32), true, still_finishing) == Farewell::Step::none);
  CHECK(farewell.next(at_second(33), true, has_finished) == Farewell::Step::drain);
  CHECK(farewell.next(at_second(99), true, has_finished) == Farewell::Step::none);
}

TEST_CASE("farewell: the removal is undone at any step, the node resumes and gives notice again later",
          "[region]") {
  Farewell farewell(Duration{});
  const int steps = GENERATE(1, 2, 3);
  for (int i = 0; i < steps; ++i)
    REQUIRE(farewell.next(at_second(i), true, has_finished) != Farewell::Step::none);
  CHECK(farewell.next(at_second(5), false, has_finished) == Farewell::Step::resume);
  CHECK(farewell.next_deadline() == Instant::never());
  CHECK(farewell.next(at_second(6), false, has_finished) == Farewell::Step::none);
  CHECK(farewell.next(at_second(7), true, has_finished) == Farewell::Step::give_notice);
}

}  // namespace
}  // namespace atolldb::region
