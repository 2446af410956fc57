#include "region/core/replica/settling.h"

#include <catch2/catch.hpp>

using namespace atolldb;
using region::Settling;

namespace {

constexpr Actor kIssuer{NodeNumber{1}, 1, 1};

crdt::DotSet from_to(uint64_t first, uint64_t last) {
  crdt::DotSet out;
  out.insert(kIssuer, first, last);
  return out;
}

}  // namespace

TEST_CASE("Settling: a reader waits for a key, it sees the key's updates settle", "[region]") {
  uint64_t of_node = 0;
  Settling settling(of_node);
  settling.enter({kIssuer, 1}, "k", {});
  settling.enter({kIssuer, 2}, "k", {});
  settling.enter({kIssuer, 3}, "other", {});
  settling.enter({kIssuer, 3}, "other", {});  // again
  CHECK(of_node == 3);
  const auto waits_for = settling.unsettled_of("k");
  REQUIRE(waits_for != nullptr);
  settling.settle({kIssuer, 1});
  CHECK(waits_for->first() == 2);
  settling.settle({kIssuer, 2});
  CHECK(waits_for->empty());
  CHECK(settling.unsettled_of("k") == nullptr);
  CHECK(of_node == 1);
}

TEST_CASE("Settling: an update is settled before it comes, nobody waits for it", "[region]") {
  uint64_t of_node = 0;
  Settling settling(of_node);
  settling.settle({kIssuer, 1});
  settling.enter({kIssuer, 1}, "k", {});
  CHECK(settling.unsettled_of("k") == nullptr);
  CHECK(settling.unsettled().empty());
}

TEST_CASE("Settling: an exchange brings rows, what is not known by key is bulk until it settles",
          "[region]") {
  uint64_t of_node = 0;
  Settling settling(of_node);
  settling.enter({kIssuer, 2}, "k", {});
  settling.recount(from_to(1, 5));
  CHECK(settling.bulk() == crdt::minus(from_to(1, 5), from_to(2, 2)));
  settling.enter({kIssuer, 4}, "l", {});  // its delta comes, too
  CHECK_FALSE(settling.bulk().contains({kIssuer, 4}));
  CHECK(settling.settle(from_to(1, 9), from_to(1, 5)));  // the clock lacks the last four
  CHECK(settling.settled() == from_to(1, 5));
  CHECK(settling.bulk().empty());
  CHECK(settling.unsettled().empty());
  CHECK_FALSE(settling.settle(from_to(1, 9), from_to(1, 5)));
}
