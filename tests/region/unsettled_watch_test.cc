#include <catch2/catch.hpp>
#include <vector>

#include "region/core/replica/progress_watch.h"

using atolldb::region::UncommittedWatch;

namespace {
// The seconds, out of `count` from now on, in which the replica asks.
std::vector<int> asked(UncommittedWatch& watch, int count, uint64_t last_entered) {
  std::vector<int> out;
  for (int second = 1; second <= count; ++second)
    if (watch.tick_ask(last_entered)) out.push_back(second);
  return out;
}
}  // namespace

TEST_CASE("UnsettledWatch: nothing enters, the replica asks after pauses that double", "[region]") {
  UncommittedWatch watch;
  CHECK(asked(watch, 20, 7) == std::vector{1, 2, 4, 8, 16});
}

TEST_CASE("UnsettledWatch: an update enters or an exchange ends, the pauses begin anew", "[region]") {
  UncommittedWatch watch;
  CHECK(asked(watch, 7, 7) == std::vector{1, 2, 4});
  CHECK(asked(watch, 7, 8) == std::vector{1, 2, 4});
  watch.restart();
  CHECK(asked(watch, 7, 8) == std::vector{1, 2, 4});
}

TEST_CASE("UnsettledWatch: updates stay unsettled, they are offered after 4 and then every 16 seconds",
          "[region]") {
  UncommittedWatch watch;
  std::vector<int> offered;
  for (int second = 1; second <= 40; ++second)
    if (watch.tick_offer(true)) offered.push_back(second);
  CHECK(offered == std::vector{4, 20, 36});
  CHECK_FALSE(watch.tick_offer(false));  // all were settled
  for (int second = 1; second <= 3; ++second) CHECK_FALSE(watch.tick_offer(true));
  CHECK(watch.tick_offer(true));
}
