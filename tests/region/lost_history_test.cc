#include "region/core/state/lost_history.h"

#include <catch2/catch.hpp>

namespace atolldb::region {

TEST_CASE("lost history: gaps arrive in any order, only those that overlap are joined (rule 18)",
          "[region]") {
  LostHistory history;
  const RegionId eu{0}, us{1};
  for (const RegionGap& gap : {RegionGap{us, {{20}, {40}}}, RegionGap{eu, {{50}, {60}}},
                               RegionGap{eu, {{10}, {20}}}, RegionGap{eu, {{30}, {55}}}})
    CHECK(history.add(gap));
  CHECK(history.take_unlogged({100}));
  CHECK_FALSE(history.add({eu, {{35}, {60}}}));
  CHECK_FALSE(history.add({eu, {{70}, {70}}}));
  CHECK_FALSE(history.take_unlogged({100}));
  CHECK(history.all().size() == 3);
  for (uint64_t stamp = 0; stamp < 80; ++stamp) {
    CHECK(history.contains(eu, {stamp}) == ((stamp > 10 && stamp < 20) || (stamp > 30 && stamp < 60)));
    CHECK(history.contains(us, {stamp}) == (stamp > 20 && stamp < 40));
  }
}

TEST_CASE("lost history: a region has very many gaps, the list is bounded and forgets none", "[region]") {
  LostHistory history;
  for (uint64_t i = 0; i < 20; ++i) history.add({RegionId{1}, {{10 * i}, {10 * i + 2}}});
  CHECK(history.all().size() == LostHistory::kGapsOfRegionMax);
  for (uint64_t i = 0; i < 20; ++i) CHECK(history.contains(RegionId{1}, {10 * i + 1}));
  CHECK_FALSE(history.contains(RegionId{1}, {185}));
}

TEST_CASE("lost history: a region shortens its gap, the rest counts again after a further loss", "[region]") {
  LostHistory history;
  const RegionId us{1};
  history.note_present(us, {{10}, {90}});
  history.note_present(us, {{10}, {20}});
  history.add({us, {{10}, {90}}});
  CHECK(history.contains(us, {15}));
  CHECK_FALSE(history.contains(us, {25}));
  history.add({us, {{100}, {110}}});
  CHECK(history.contains(us, {105}));
}

TEST_CASE("lost history: a node restarts, a shortened gap stays short if no loss can hide in it",
          "[region]") {
  const RegionId us{1};
  LostHistory history;
  const auto counts_after_restart = [&](uint64_t stamp) {
    LostHistory restarted;
    restarted.restore(history.all(), history.lasting_ends());
    return restarted.contains(us, {stamp});
  };
  history.note_present(us, {{10}, {90}});
  history.note_present(us, {{10}, {20}});
  CHECK(history.take_unlogged({50}));
  CHECK(counts_after_restart(25));
  CHECK(history.take_unlogged({90}));
  CHECK_FALSE(counts_after_restart(25));
  CHECK(counts_after_restart(15));
  history.note_present(us, {{10}, {20}});
  CHECK_FALSE(history.take_unlogged({95}));
  history.add({us, {{100}, {110}}});
  CHECK(counts_after_restart(105));
}

}  // namespace atolldb::region
