// What `atoll status` says of who is admitted.

#include <catch2/catch.hpp>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {
namespace {

using Json = nlohmann::ordered_json;

const Json kOpen{{"node", "eu-1"}, {"access", nullptr}, {"admits_everybody", true}};
const Json kOld{{"node", "eu-2"}, {"version", "0.2.0"}};
const Json kSilent{{"node", "eu-3"}, {"unreachable", "no connection"}};
const Json kClosed{{"node", "us-1"}, {"access", "9f2c"}, {"admits_everybody", false}};
const Json kOther{{"node", "us-2"}, {"access", "77ab"}, {"admits_everybody", true}};

TEST_CASE("access remarks: a cluster without users gets one short line", "[diagnosis]") {
  CHECK(find_access_remarks({kOpen, kOld, kSilent}).empty());
  CHECK(find_missing_users({kOpen, kOld, kSilent}) ==
        std::vector<std::string>{
            "everybody who reaches the nodes may do everything: see `atoll access --help`"});
  CHECK(find_missing_users({kSilent}).empty());
  CHECK(find_missing_users({kOpen, kClosed}).empty());
}

TEST_CASE("access remarks: where some nodes have users, the open ones are named with the reason",
          "[diagnosis]") {
  CHECK(find_access_remarks({kClosed, kSilent}).empty());
  CHECK(find_access_remarks({kClosed, kOpen, kOld, kSilent}) ==
        std::vector<std::string>{
            "these nodes admit everybody, so everybody can reach the cluster's data: eu-1 (its settings name "
            "no users file), eu-2 (its version 0.2.0 cannot have users)"});
}

TEST_CASE("access remarks: a node that refuses to answer has users, too", "[diagnosis]") {
  const Json refusing{{"node", "us-3"}, {"unreachable", "Authentication required."}, {"forbidden", true}};
  CHECK(find_access_remarks({refusing}).empty());
  const auto lines = find_access_remarks({refusing, kOpen});
  REQUIRE(lines.size() == 1);
  CHECK(lines[0].ends_with("data: eu-1 (its settings name no users file)"));
}

TEST_CASE("access remarks: different users files are told apart by their digests", "[diagnosis]") {
  CHECK(
      find_access_remarks({kClosed, kOther}) ==
      std::vector<std::string>{"these nodes admit everybody, so everybody can reach the cluster's data: us-2 "
                               "(its user \"default\" needs no secret)",
                               "the nodes have different users files: 77ab on us-2; 9f2c on us-1"});
}

}  // namespace
}  // namespace atolldb::diagnosis
