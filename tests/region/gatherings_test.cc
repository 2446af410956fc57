#include "region/core/scheduler/gatherings.h"

#include <array>
#include <catch2/catch.hpp>

namespace atolldb::region {
namespace {

// Two local connections and a distant client share a commit that takes 80 ms.
struct GatheringRig {
  GatheringRig() { gatherings.note_submitted(keys, std::array<BytesView, 4>{"a", "b", "b", ""}, at(0)); }
  static Instant at(int64_t ms) { return Instant{} + Duration::millis(ms); }
  void commit() {
    for (const KeyView key : keys) REQUIRE(gatherings.begin(key, true, at(80)) == at(90));
  }

  const std::array<KeyView, 2> keys{KeyView("queue", 0), KeyView("id", 0)};
  Gatherings gatherings;
};

TEST_CASE_METHOD(GatheringRig, "gathering: all local clients return, half of the delay stays", "[region]") {
  commit();
  CHECK(!gatherings.note_return("a", at(81)));
  CHECK(gatherings.note_return("b", at(82)) == at(85));
  for (const KeyView key : keys) {
    CHECK(gatherings.delays(key, at(84)));
    CHECK(!gatherings.delays(key, at(85)));
  }
}

TEST_CASE_METHOD(GatheringRig, "gathering: one local client is late, the batch waits for it", "[region]") {
  CHECK(!gatherings.note_return("b", at(40)));
  commit();
  for (const BytesView connection : {"a", "a", "c", ""}) CHECK(!gatherings.note_return(connection, at(81)));
  CHECK(gatherings.delays(keys.front(), at(89)));
  CHECK(gatherings.note_return("b", at(87)).has_value());
  CHECK(gatherings.delays(keys.front(), at(87)));
  CHECK(!gatherings.delays(keys.front(), at(88)));
}

}  // namespace
}  // namespace atolldb::region
