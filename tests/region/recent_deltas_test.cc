// The deltas that a node sends to other regions from memory must equal those that it would read from its log.

#include "region/core/state/recent_deltas.h"

#include <catch2/catch.hpp>

#include "tests/region/coordinator_rig.h"

namespace atolldb::region {

TEST_CASE("recent deltas: more deltas than fit, the newest are kept within the bound", "[region]") {
  const auto delta_at = [](uint64_t at) { return std::to_string(at) + Bytes(1'000 + at % 100, 'v'); };
  constexpr uint64_t kLast = 14'000;
  RecentDeltas recent;
  for (uint64_t at = 2; at <= kLast; at += 2) recent.add({at}, delta_at(at));
  size_t kept = 0;
  for (uint64_t at = kLast; !recent.find({at}).empty(); at -= 2) {
    REQUIRE(recent.find({at}) == delta_at(at));
    REQUIRE(recent.find({at + 1}).empty());
    kept += delta_at(at).size();
  }
  CHECK(kept > RecentDeltas::kGenerationBytes);
  CHECK(kept <= 2 * RecentDeltas::kGenerationBytes);
  recent.add({kLast + 1}, Bytes(RecentDeltas::kDeltaBytesMax + 1, 'v'));
  CHECK(recent.find({kLast + 1}).empty());
}

TEST_CASE("recent deltas: a conditional write is lent only if it has taken effect here", "[region]") {
  testing::CoordinatorRig at(2);
  Backlog& backlog = at.partition.backlog;
  const auto log = [&](Verdict verdict, const Epoch& by) {
    at.enter(at.dot, "key", verdict, by);
    backlog.keep_newest(at.partition.conditional.find_pending(at.dot)->entry());
    return backlog.at(backlog.end() - 1);
  };
  const Backlog::Entry first = log(Verdict::absent, at.epoch);
  SECTION("it is applied") {
    REQUIRE(at.partition.carry_out(at.dot));
    const auto logged = backlog.read(first);
    CHECK((logged && backlog.find_recent(first) == logged->record.delta));
  }
  SECTION("a later epoch supersedes it") {
    const Backlog::Entry second = log(Verdict::superseded, {2, at.self, 1});
    REQUIRE(at.partition.carry_out(at.dot));
    CHECK(backlog.find_recent(first).empty());
    CHECK(backlog.find_recent(second).empty());
  }
  SECTION("a sync brings its outcome") {
    at.bring(at.dot, "key");
    CHECK(backlog.find_recent(first).empty());
  }
}

}  // namespace atolldb::region
