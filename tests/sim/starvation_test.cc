// The checker for starving partitions, on a cluster whose network withholds one update.

#include "tests/sim/checkers/starvation.h"

#include <catch2/catch.hpp>

#include "tests/sim/stage.h"

namespace atolldb::sim {

TEST_CASE("starvation: an update arrives late, only a fault or a slow link excuses it", "[sim]") {
  Plan plan;
  plan.world = Stage::options(1, 2, 1);
  plan.world.keep_facts = true;
  Stage s(plan.world);
  const Instant began = s.world.now();
  const bool is_withheld = GENERATE(false, true);
  s.world.network().loses = [&](uint32_t, uint32_t, BytesView frame) {
    return is_withheld && frame.find("withheld") != BytesView::npos;
  };
  s.set(0, "key", "withheld");
  s.world.run_for(Duration::seconds(6));
  s.world.network().loses = {};
  s.world.run_for(Duration::seconds(60));
  REQUIRE(s.world.converged());
  plan.ends = s.world.now();

  const History history;
  Evidence evidence{history, s.world.facts()};
  evidence.had = {s.world.facts().had(0, PartitionId{0}), s.world.facts().had(0, PartitionId{1})};
  evidence.calm = {{0, Instant{}, plan.ends}, {1, Instant{}, plan.ends}};
  const auto starves = [&](Duration on_slow_links) {
    return check_starvation(evidence, plan, on_slow_links).violation.has_value();
  };
  CHECK(starves({}) == is_withheld);
  CHECK_FALSE(starves(Duration::seconds(30)));
  plan.faults = {{0, began, Duration::seconds(6), FaultKind::loss}};
  CHECK_FALSE(starves({}));
  plan.faults[0].at = began + Duration::seconds(6);
  CHECK(starves({}) == is_withheld);
}

}  // namespace atolldb::sim
