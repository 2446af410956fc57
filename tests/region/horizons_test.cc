// When a coordinator retires the nodes of a given-up region, and when a horizon may end fences (rules 30 and
// 107 of docs/internals/replication.md).

#include "region/core/quorum/horizons.h"

#include <catch2/catch.hpp>

#include "tests/region/coordinator_rig.h"

using namespace atolldb;

namespace {

struct AfterGivingUp : testing::CoordinatorRig {
  static constexpr uint64_t kLeftIn = 4;
  static constexpr NodeNumber kDead{99};

  explicit AfterGivingUp(uint32_t regions) : CoordinatorRig(regions) {
    topology::RegionState& state = node.revision.regions.emplace_back();
    state.region = RegionId{2};
    state.step = topology::RegionStep::gone;
    state.left_in = kLeftIn;
    state.given_up = true;
    node.revision.left.emplace_back(kDead, state.region);
    partition.promise(epoch);
    for (region::Follower& follower : quorum.followers()) {
      follower.promise_counts = true;
      follower.voted = kLeftIn;
    }
  }
  bool retires() {
    horizons.advance();
    return partition.data().is_retired(kDead);
  }

  region::Horizons horizons{term};
};

}  // namespace

TEST_CASE("horizons: a replica may still bring an update of a dead region, its nodes are not retired",
          "[region]") {
  AfterGivingUp at(1);
  region::Follower& late = *at.quorum.find(at.third);
  late.promise_counts = false;
  CHECK_FALSE(at.retires());
  late.promise_counts = true;
  late.voted = AfterGivingUp::kLeftIn - 1;
  CHECK_FALSE(at.retires());
  const auto asked = at.sent<region::Confirm>();
  REQUIRE(asked.size() == 1);
  CHECK(asked.front().first == at.third);
  late.voted = AfterGivingUp::kLeftIn;
  CHECK(at.retires());
}

TEST_CASE("horizons: another region may still bring an update of a dead region, its nodes are not retired",
          "[region]") {
  AfterGivingUp at(2);
  CHECK_FALSE(at.retires());
  region::Horizon answer;
  at.horizons.on_answer(RegionId{1}, answer);  // Its replicas may not know of the revision.
  CHECK_FALSE(at.retires());
  const Dot surviving{{AfterGivingUp::kDead, 1, 1}, 1};
  answer.revision = AfterGivingUp::kLeftIn;
  answer.issued.insert(surviving);
  at.horizons.on_answer(RegionId{1}, answer);
  CHECK_FALSE(at.retires());
  at.bring(surviving, "k");
  at.partition.mark_committed(answer.issued);
  CHECK(at.retires());
}

TEST_CASE("horizons: a node is out of its ring at either end of a round, fences stay", "[region]") {
  const bool is_out_at_begin = GENERATE(false, true), is_out_at_end = GENERATE(false, true);
  testing::CoordinatorRig rig(2);
  for (region::Follower& follower : rig.quorum.followers()) follower.promise_counts = true;
  const auto take_out = [&](bool is_out) { rig.node.revision.out.assign(is_out ? 1 : 0, {NodeNumber{99}}); };
  region::Horizons horizons{rig.term};
  take_out(is_out_at_begin);
  horizons.advance();
  take_out(is_out_at_end);
  horizons.on_answer(RegionId{1}, {});
  CHECK((rig.term.horizon_at == rig.node.now.monotonic) == (!is_out_at_begin && !is_out_at_end));
}

TEST_CASE("horizons: a reset has lost an update, baselines do not wait for that update", "[region]") {
  const Bytes row(crdt::partition_begin({}) + "row");
  crdt::DotSet lost, fetched;
  lost.insert({{NodeNumber{1}, 1, 1}, 1});
  fetched.insert({{NodeNumber{2}, 1, 1}, 1});
  region::OldBaselines waiting;
  waiting.note(row, 1);
  waiting.gather({}, lost);
  waiting.gather({}, fetched);
  CHECK(waiting.take({}, 1).empty());
  waiting.note_horizon({}, fetched, fetched, fetched);
  CHECK(waiting.take({}, 1).size() == 1);
}
