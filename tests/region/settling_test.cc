#include <catch2/catch.hpp>

#include "region/core/replica/commits.h"

using namespace atolldb;
using region::Commits;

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
  region::PendingBuffer buffer;
  region::PendingQueue queue(buffer, {});
  Commits settling(of_node, queue);
  settling.enter({kIssuer, 1}, "k", {});
  settling.enter({kIssuer, 2}, "k", {});
  settling.enter({kIssuer, 3}, "other", {});
  settling.enter({kIssuer, 3}, "other", {});  // again
  CHECK(of_node == 3);
  const auto waits_for = settling.uncommitted_of("k");
  REQUIRE(waits_for != nullptr);
  settling.mark_committed({kIssuer, 1});
  CHECK(waits_for->first() == 2);
  settling.mark_committed({kIssuer, 2});
  CHECK(waits_for->empty());
  CHECK(settling.uncommitted_of("k") == nullptr);
  CHECK(of_node == 1);
}

TEST_CASE("Settling: an update is settled before it comes, nobody waits for it", "[region]") {
  uint64_t of_node = 0;
  region::PendingBuffer buffer;
  region::PendingQueue queue(buffer, {});
  Commits settling(of_node, queue);
  settling.mark_committed({kIssuer, 1});
  settling.enter({kIssuer, 1}, "k", {});
  CHECK(settling.uncommitted_of("k") == nullptr);
  CHECK(settling.uncommitted().empty());
}

TEST_CASE("Settling: an exchange brings rows, what is not known by key is bulk until it settles",
          "[region]") {
  uint64_t of_node = 0;
  region::PendingBuffer buffer;
  region::PendingQueue queue(buffer, {});
  Commits settling(of_node, queue);
  settling.enter({kIssuer, 2}, "k", {});
  settling.recount(from_to(1, 5));
  CHECK(settling.bulk() == crdt::minus(from_to(1, 5), from_to(2, 2)));
  settling.enter({kIssuer, 4}, "l", {});  // its delta comes, too
  CHECK_FALSE(settling.bulk().contains({kIssuer, 4}));
  settling.has_changed = false;
  settling.mark_committed(from_to(1, 9), from_to(1, 5));  // The version vector lacks the last four.
  CHECK(std::exchange(settling.has_changed, false));
  CHECK(settling.committed() == from_to(1, 5));
  CHECK(settling.bulk().empty());
  CHECK(settling.uncommitted().empty());
  settling.mark_committed(from_to(1, 9), from_to(1, 5));
  CHECK_FALSE(settling.has_changed);
}
