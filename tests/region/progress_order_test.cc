#include <catch2/catch.hpp>

#include "region/core/replica/progress_watch.h"

using atolldb::Epoch;
using atolldb::NodeNumber;
using atolldb::region::ProgressOrder;

namespace {
constexpr Epoch kFirst{1, NodeNumber{1}, 1}, kSecond{2, NodeNumber{2}, 1};
}  // namespace

TEST_CASE("ProgressOrder: a message is missing, the next ones are refused until all is repeated",
          "[region]") {
  ProgressOrder order;
  CHECK_FALSE(order.take(kFirst, 1, false));  // this replica has never been told everything
  CHECK(order.take(kFirst, 2, true));
  CHECK(order.take(kFirst, 3, false));
  CHECK(order.take(kFirst, 2, false));  // late: the one behind it was taken
  CHECK_FALSE(order.take(kFirst, 5, false));
  CHECK_FALSE(order.take(kFirst, 6, false));
  CHECK(order.take(kFirst, 7, true));
  CHECK(order.take(kFirst, 8, false));
}

TEST_CASE("ProgressOrder: another coordinator, its numbers begin anew", "[region]") {
  ProgressOrder order;
  CHECK(order.take(kFirst, 9, true));
  CHECK_FALSE(order.take(kSecond, 1, false));
  CHECK(order.take(kSecond, 1, true));
  CHECK_FALSE(order.take(kSecond, 9, false));
  CHECK(order.take(kSecond, 2, false));
}

TEST_CASE("ProgressOrder: an exchange has changed the clock, the next message has to repeat all",
          "[region]") {
  ProgressOrder order;
  CHECK(order.take(kFirst, 1, true));
  order.restart();
  CHECK_FALSE(order.take(kFirst, 2, false));
  CHECK(order.take(kFirst, 3, true));
}
