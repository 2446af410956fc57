// What `atoll status` says of weak writes and hints.

#include <catch2/catch.hpp>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

TEST_CASE("weak writes: a node is named if its writes wait, but not while they are being committed",
          "[diagnosis]") {
  const auto lines = [](const nlohmann::ordered_json& weak) {
    return find_weak_writes({{{"node", "eu-1"}, {"weak", weak}}, {{"node", "eu-2"}, {"unreachable", "no"}}});
  };
  CHECK(lines({{"writes", 40}, {"writes_ms", 3}}).empty());
  CHECK_THAT(lines({{"writes", 40}, {"writes_ms", 7'500}}).at(0),
             Catch::StartsWith("eu-1 holds 40 weak writes (the oldest for 7 s)"));
  CHECK_THAT(lines({{"hints", 1}, {"hints_ms", 2'000}}).at(0), Catch::StartsWith("eu-1 keeps 1 hint "));
  CHECK_THAT(lines({{"writes_dropped", 2}}).at(0), Catch::StartsWith("eu-1 has dropped 2 "));
}

}  // namespace atolldb::diagnosis
