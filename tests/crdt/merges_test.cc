#include <catch2/catch.hpp>

#include "tests/crdt/merge_history.h"

TEST_CASE("merges: concurrent TTLs, bounds and increments, no TTL is lost and no score moves back",
          "[crdt][G4]") {
  for (uint64_t seed = 1; seed <= 400; ++seed) {
    const std::string fault = atolldb::crdt::run_merge_history(seed);
    INFO("seed " << seed << ": " << fault);
    CHECK(fault.empty());
  }
}

TEST_CASE("merges: a closed timer names a late PERSIST, a later value gets no TTL", "[crdt]") {
  CHECK(atolldb::crdt::run_merge_history(840).empty());
}

TEST_CASE("merges: a bound overtakes the increments that it includes, no score moves back", "[crdt]") {
  CHECK(atolldb::crdt::run_merge_history(1'118).empty());
}
