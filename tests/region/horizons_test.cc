// When a coordinator retires the nodes of a given-up region (docs/internals/replication.md, rule 30).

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
