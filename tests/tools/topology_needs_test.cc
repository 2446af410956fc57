// The needs that `atoll topology plan` and `apply` name before nodes can take a file.

#include "tools/atoll/topology/topology_needs.h"

#include <catch2/catch.hpp>

#include "region/request/request_revision.h"
#include "tests/topology/small_topology.h"
#include "topology/agreement.h"

namespace atolldb::tools {
namespace {

using topology::Node;
using topology::Revision;
using topology::Topology;
using topology::testing::one_region;
using Json = nlohmann::ordered_json;
using Texts = std::vector<std::string>;

Statuses all_vote(const Topology& topology) {
  Statuses out;
  for (const Node& node : topology.nodes) out[node.number] = Json{{"standing", "vote"}};
  return out;
}

// Four nodes with keys; the last one is new.
struct Fourth {
  Topology three = one_region("---", 3), four = one_region("----", 3);
  Statuses statuses;
  Fourth() {
    for (Topology* topology : {&three, &four})
      for (Node& node : topology->nodes) node.public_key = "key of " + node.name;
    statuses = all_vote(four);
  }
  std::string need(const std::string& standing) {
    statuses[NodeNumber{4}]["standing"] = standing;
    const Texts needs = find_needs(Revision(three), four, statuses);
    return needs.empty() ? "" : needs.front();
  }
};

TEST_CASE("topology needs: a new node waits for the file, nothing; it is silent, to start it", "[tools]") {
  Fourth fourth;
  CHECK(fourth.need("joining").empty());
  fourth.statuses.erase(NodeNumber{4});
  const Texts needs = find_needs(Revision(fourth.three), fourth.four, fourth.statuses);
  REQUIRE(needs.size() == 1);
  CHECK(needs[0].starts_with("the new node eu-4 does not answer: start it with --join"));
}

TEST_CASE("topology needs: a new node has data, never to empty its directory", "[tools]") {
  Fourth fourth;
  CHECK(fourth.need("vote").find("Leave its data directory as it is") != std::string::npos);
  CHECK(fourth.need("lost").find("keep that directory") != std::string::npos);
  fourth.four.nodes[3].public_key = fourth.three.nodes[2].public_key;
  CHECK(fourth.need("vote").starts_with("node eu-3 serves as number 3, and the file gives it number 4"));
}

TEST_CASE("topology needs: a node returns with the disk that it had, to give it an empty one", "[tools]") {
  Fourth fourth;
  Revision now(fourth.three);
  Json& status = fourth.statuses[NodeNumber{4}];
  status = {{"standing", "joining"}, {"start", 2}};
  CHECK(find_needs(now, fourth.four, fourth.statuses).empty());
  now.left.emplace_back(NodeNumber{4}, RegionId{});
  CHECK(find_needs(now, fourth.four, fourth.statuses).size() == 1);
  status["start"] = 1;
  CHECK(find_needs(now, fourth.four, fourth.statuses).empty());
  status["file_number"] = 3;
  CHECK(find_needs(now, fourth.four, fourth.statuses).size() == 1);
}

TEST_CASE("topology needs: too few nodes to agree on a file, to start more of them", "[tools]") {
  const Topology three = one_region("---", 3);
  Statuses statuses = all_vote(three);
  statuses.erase(NodeNumber{1});
  CHECK(find_needs(Revision(three), three, statuses).empty());
  statuses.erase(NodeNumber{2});
  const Texts needs = find_needs(Revision(three), three, statuses);
  REQUIRE(needs.size() == 1);
  CHECK(needs[0].starts_with(
      "too few nodes answer to agree on a topology file (region eu: 1 of 3, more than half are needed)"));
}

TEST_CASE("topology agreement: half of the nodes or regions, enough with the first one", "[tools]") {
  const Topology two = one_region("--", 2);
  CHECK(are_enough(two, {NodeNumber{1}}));
  CHECK_FALSE(are_enough(two, {NodeNumber{2}}));
  Topology regions = one_region("--", 1);
  regions.regions.push_back(regions.regions[0]);
  regions.regions[0].nodes = {NodeNumber{1}};
  regions.regions[1].nodes = {NodeNumber{2}};
  CHECK(are_enough(regions, {NodeNumber{1}}));
  CHECK_FALSE(are_enough(regions, {NodeNumber{2}}));
}

TEST_CASE("topology needs: w = n and one is dead, to start it or to say that it does not run", "[tools]") {
  Topology all = one_region("---", 3);
  all.regions[0].r = 1;
  all.regions[0].w = 3;
  const Topology most = one_region("---", 3);
  Statuses statuses = all_vote(all);
  CHECK(find_needs(Revision(all), most, statuses).empty());
  statuses.erase(NodeNumber{3});
  const Texts needs = find_needs(Revision(all), most, statuses);
  REQUIRE(needs.size() == 1);
  CHECK(needs[0].starts_with("the change would wait without end for eu-3"));
  CHECK(find_needs(Revision(all), most, statuses, {{NodeNumber{3}}, {}}).empty());
  CHECK(find_needs(Revision(most), all, statuses).empty());
  CHECK(find_needs(Revision(all), all, statuses).empty());
}

TEST_CASE("topology needs: another address while another node is away or not heard, refused", "[tools]") {
  const Topology three = one_region("---", 3);
  Topology moved = three;
  moved.nodes[0].peer.port = 9999;
  Statuses statuses = all_vote(three);
  CHECK(find_needs(Revision(three), moved, statuses).empty());
  const auto names_second = [&] {
    const Texts needs = find_needs(Revision(three), moved, statuses);
    return needs.size() == 1 &&
           needs[0].find("while eu-2 is not a voting member or is not reachable") != std::string::npos;
  };
  const Json deaf{{"eu-2", {{"up", false}}}};
  statuses[NodeNumber{1}]["peers"] = deaf;  // its address was wrong, and is put right
  CHECK_FALSE(names_second());
  statuses[NodeNumber{3}]["peers"] = deaf;
  CHECK(names_second());
  statuses = all_vote(three);
  statuses.erase(NodeNumber{2});
  CHECK(names_second());
}

TEST_CASE(
    "topology needs: a dead node would get partitions, to start it or take it out; it keeps its own, nothing",
    "[tools]") {
  const Topology four = one_region("----", 3);
  Topology replaced = one_region("-----", 3);  // the fifth node in the place of the first
  replaced.nodes.erase(replaced.nodes.begin());
  replaced.regions[0].nodes.erase(replaced.regions[0].nodes.begin());
  Statuses statuses = all_vote(one_region("-----", 3));
  statuses[NodeNumber{5}]["standing"] = "joining";
  CHECK(find_needs(Revision(four), replaced, statuses).empty());
  statuses.erase(NodeNumber{4});
  const Texts needs = find_needs(Revision(four), replaced, statuses);
  REQUIRE(needs.size() == 1);
  CHECK(needs[0].starts_with("node eu-4 does not answer, and the file gives it "));
  statuses = all_vote(one_region("-----", 3));
  statuses[NodeNumber{5}]["standing"] = "joining";
  statuses.erase(NodeNumber{3});
  CHECK(find_needs(Revision(one_region("---", 3)), one_region("---", 3), statuses).empty());
}

TEST_CASE("topology needs: nodes that came after the operator's copy, named; those he removes, not",
          "[tools]") {
  const Topology three = one_region("---", 3), four = one_region("----", 3);
  CHECK(find_overlooked(three, four, three).find("(eu-4)") != std::string::npos);
  CHECK(find_overlooked(four, four, three).empty());
  CHECK(find_overlooked(three, three, four).empty());
}

TEST_CASE("topology revision: a node is out, older programs refuse it; it is back, they read it again",
          "[tools]") {
  const Topology five = one_region("-----", 3);
  Revision going = *topology::next_revision_with(five, five, {{NodeNumber{5}, true}}, false);
  going.holds.push_back({NodeNumber{2}, 77});
  going.steward_number = going.number;
  const Bytes bytes = region::encode_revision(going);
  CHECK(bytes[bytes[0] == '\xdc' ? 3 : 1] == 3);  // the version, behind the array's header
  const Revision read = *region::decode_revision(bytes);
  CHECK(read.out == going.out);
  CHECK(read.is_held(NodeNumber{2}, 76));
  CHECK(read.is_by_steward());
  const Bytes back =
      region::encode_revision(settled_revision(*topology::next_revision_with(read, five, {}, true)));
  CHECK(back[back[0] == '\xdc' ? 3 : 1] == 1);
}

TEST_CASE("topology revision: nodes that have left, written and read; without them, as older versions write",
          "[tools]") {
  Revision revision(one_region("---", 3));
  const Bytes older = region::encode_revision(revision);
  REQUIRE(region::decode_revision(older));
  revision.left_identities.emplace_back(NodeNumber{4}, "key of eu-4");
  const Bytes newer = region::encode_revision(revision);
  CHECK(static_cast<int>(newer[0]) == older[0] + 1);  // one element more at the end, which older ones skip
  const auto back = region::decode_revision(newer);
  REQUIRE(back);
  CHECK(back->left_identities == revision.left_identities);
}

TEST_CASE("needs: a forwarding node is removed during the change that adds it, the plan warns", "[tools]") {
  const Topology four = one_region("----", 3), five = one_region("-----", 3);
  const Revision adding =
      *topology::next_revision_with(one_region("---", 3), five, {{NodeNumber{5}, true}}, true);
  Statuses statuses = all_vote(five);
  const auto count_risks = [&](bool has_ended) {
    return find_removal_risks(adding, *topology::next_revision(adding, four, has_ended), statuses).size();
  };
  CHECK(count_risks(true) == 0);
  CHECK(count_risks(false) == 1);
  statuses.erase(NodeNumber{5});
  CHECK(count_risks(false) == 0);
}

}  // namespace
}  // namespace atolldb::tools
