#include "region/core/replica/entered_deltas.h"

#include <catch2/catch.hpp>

using atolldb::region::EnteredDeltas;
using atolldb::storage::LogPosition;

TEST_CASE("EnteredDeltas: no scan runs, nothing is kept", "[region]") {
  EnteredDeltas entered;
  entered.note(LogPosition{10});
  CHECK(entered.end() == 0);
  CHECK_FALSE(entered.oldest());
}

TEST_CASE("EnteredDeltas: two scans run, each delta is kept until the older one has ended", "[region]") {
  EnteredDeltas entered;
  const uint64_t first = entered.begin_scan();
  entered.note(LogPosition{10});
  entered.note(LogPosition{20});
  const uint64_t second = entered.begin_scan();
  entered.note(LogPosition{30});
  CHECK(entered.at(first) == LogPosition{10});
  CHECK(entered.at(second) == LogPosition{30});
  entered.keep_from(second);
  CHECK(entered.oldest() == LogPosition{30});
  entered.note(LogPosition{40});
  CHECK(entered.at(second + 1) == LogPosition{40});
  entered.keep_from(std::nullopt);
  CHECK_FALSE(entered.oldest());
  CHECK(entered.begin_scan() == second + 2);  // numbers are never used again
}
