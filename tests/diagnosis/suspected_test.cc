#include <catch2/catch.hpp>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

TEST_CASE("suspected: nodes take others for down, a line says who, how strongly and for how long",
          "[diagnosis]") {
  const std::vector<nlohmann::ordered_json> nodes = nlohmann::ordered_json::parse(R"([
    {"node": "eu-1", "suspicions": [{"peer": "eu-3", "reason": "silent", "phi": 41.6, "for_ms": 3200},
                                    {"peer": "eu-4", "reason": "never_heard", "phi": 100, "for_ms": 900}]},
    {"node": "eu-2", "suspicions": [{"peer": "eu-3", "reason": "never_heard", "phi": 100, "for_ms": 600000}]},
    {"node": "eu-3", "suspicions": [{"peer": "eu-1", "reason": "does_not_hear", "phi": 0.3, "for_ms": 3100}]},
    {"node": "eu-4", "unreachable": "no connection"}])");
  CHECK(find_suspected(nodes) ==
        std::vector<std::string>{
            "eu-1 is suspected to be down by eu-3 for 3 s (it does not hear that node)",
            "eu-3 is suspected to be down by eu-1 for 3 s (phi 42), eu-2 for 10 min (never heard)"});
}

TEST_CASE("suspected: many nodes suspect one, the line names four of them", "[diagnosis]") {
  const auto node = nlohmann::ordered_json::parse(R"({"node": "a", "suspicions": [{"peer": "b"}]})");
  CHECK_THAT(find_suspected(std::vector<nlohmann::ordered_json>(9, node)).at(0),
             Catch::EndsWith(" and 5 more"));
}

}  // namespace atolldb::diagnosis
