// What `atoll status` says of published messages that were lost.

#include <catch2/catch.hpp>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

TEST_CASE("lost messages: a node is named for a minute after its last loss", "[diagnosis]") {
  const auto lines = [](const nlohmann::ordered_json& last_loss_ms) {
    const nlohmann::ordered_json pubsub{{"dropped", 2}, {"missed", 5}, {"last_loss_ms", last_loss_ms}};
    return find_lost_messages(
        {{{"node", "eu-1"}, {"pubsub", pubsub}}, {{"node", "eu-2"}, {"unreachable", "no"}}});
  };
  CHECK(lines(nullptr).empty());
  CHECK(lines(61'000).empty());
  CHECK_THAT(lines(7'500).at(0),
             Catch::StartsWith("eu-1 ") && Catch::Contains("7 s ago") && Catch::Contains("missed 5"));
}

}  // namespace atolldb::diagnosis
