// What the answers of all nodes say together of their topology files and versions.

#include <catch2/catch.hpp>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {
namespace {

using Json = nlohmann::ordered_json;

TEST_CASE("differing: files or versions, told with the nodes that have them; a silent node says nothing",
          "[diagnosis]") {
  const auto node = [](const char* name, const char* version, const char* file) {
    return Json{{"node", name}, {"version", version}, {"topology", file}, {"why_joining", ""}};
  };
  const Json silent{{"node", "eu-9"}, {"unreachable", "no connection"}};
  CHECK(find_differing({node("eu-1", "1", "aa"), node("eu-2", "1", "aa"), silent}).empty());
  Json waits = node("eu-3", "2", "bb");
  waits["why_joining"] = "eu-1 has another topology file";
  CHECK(
      find_differing({node("eu-1", "1", "aa"), node("eu-2", "1", "aa"), waits, Json{{"node", "eu-4"}}}) ==
      std::vector<std::string>{"the nodes run different versions: 1 on eu-1, eu-2; 2 on eu-3; older on eu-4",
                               "the nodes have different topology files: aa on eu-1, eu-2; bb on eu-3",
                               "eu-3 does not join: eu-1 has another topology file"});
}

}  // namespace
}  // namespace atolldb::diagnosis
