// What `atoll status` says of a change of the topology, and who keeps it waiting.

#include "tools/atoll/status/topology_remarks.h"

#include <catch2/catch.hpp>

#include "tests/topology/small_topology.h"

namespace atolldb::tools {
namespace {

using topology::Revision;
using topology::testing::one_region;
using Json = nlohmann::ordered_json;
using Texts = std::vector<std::string>;

// From four nodes to three, under way.
Revision shrinking() {
  auto next = topology::next_revision(Revision(one_region("----", 3)), one_region("---", 3), true);
  if (!next) FAIL(next.error().message);
  return *next;
}

Json votes(const std::vector<uint32_t>& arrived, uint64_t file = 1) {
  return {{"standing", "vote"}, {"file_number", file}, {"arrived", arrived}, {"bytes_moved", 5}};
}

Statuses four(const Json& first) {
  return {{NodeNumber{1}, first},
          {NodeNumber{2}, votes({7})},
          {NodeNumber{3}, votes({})},
          {NodeNumber{4}, votes({})}};
}

TEST_CASE("arrivals: of all nodes with this file, each partition once", "[tools]") {
  Arrivals arrivals;
  arrivals.note(shrinking(), four(votes({7, 8, 9})));
  CHECK((arrivals.arrived() == 3 && arrivals.all() == 256 && !arrivals.complete()));
  CHECK((arrivals.bytes_sent() == 20 && arrivals.waits().empty()));
  arrivals.note(shrinking(), four(votes({10}, 2)));
  CHECK((arrivals.arrived() == 3 && arrivals.newest_file() == 2));
}

TEST_CASE("arrivals: a node without partitions is removed, awaited only while it answers", "[tools]") {
  Revision out(one_region("----", 3));
  out.out = {{NodeNumber{4}, true}};
  const Revision leaving = *topology::next_revision(out, one_region("---", 3), true);
  Statuses statuses = four(votes({}));
  Arrivals arrivals;
  arrivals.note(leaving, statuses);
  CHECK_FALSE(arrivals.complete());
  statuses.erase(NodeNumber{4});
  arrivals.note(leaving, statuses);
  CHECK(arrivals.complete());
}

TEST_CASE("arrivals: a node is away, full or not ready, told with the reason", "[tools]") {
  const auto waits = [](const Json& status) {
    Arrivals arrivals;
    arrivals.note(shrinking(), four(status));
    return arrivals.waits();
  };
  Json full = votes({});
  full["disk_full"] = true;
  full["disk_free_bytes"] = 12 << 20;
  CHECK(waits(full).starts_with("eu-1 has no room on its disk (12.0 MiB free)"));
  CHECK(waits({{"standing", "lost"}}) == "eu-1 is not a voting member yet (lost)");
  Arrivals arrivals;
  arrivals.note(shrinking(),
                {{NodeNumber{1}, votes({})}, {NodeNumber{2}, votes({})}, {NodeNumber{4}, votes({})}});
  CHECK(arrivals.waits().starts_with("eu-3 does not answer (if it does not run any more, "));
  Revision without = shrinking();
  without.dead = {NodeNumber{3}};
  arrivals.note(without,
                {{NodeNumber{1}, votes({})}, {NodeNumber{2}, votes({})}, {NodeNumber{4}, votes({})}});
  CHECK(arrivals.waits().empty());
}

TEST_CASE("topology remarks: partitions on their way, told with what follows them", "[tools]") {
  TopologyNews news;
  news.now = shrinking();
  news.arrivals.note(news.now, four(votes({1, 2})));
  CHECK(remarks_on(news) ==
        Texts{"partitions are on their way to where topology file number 1 has them (3 of "
              "256 are there); `atoll topology apply --resume` follows them"});
  std::vector<uint32_t> all(256);
  for (uint32_t p = 0; p < all.size(); ++p) all[p] = p;
  news.arrivals.note(news.now, four(votes(all)));
  REQUIRE(remarks_on(news).size() == 1);
  CHECK(remarks_on(news)[0].ends_with("--resume` ends the change, and the nodes that were removed (eu-4)"));
}

TEST_CASE("topology remarks: a change half begun and another file than -t, a line each", "[tools]") {
  TopologyNews news;
  news.now = Revision(one_region("---", 3));
  CHECK(remarks_on(news).empty());
  news.is_half_begun = news.is_outdated = true;
  const Texts lines = remarks_on(news);
  REQUIRE(lines.size() == 2);
  CHECK(lines[0].starts_with("topology file number 1 has been begun and not handed to the nodes"));
  CHECK(lines[1] == "the nodes use another topology file than -t: `atoll topology show` prints it");
}

}  // namespace
}  // namespace atolldb::tools
