// What a node promises and accepts of the next topology file (rule 22), and which replicas count while nodes
// are said to be dead (rule 21).

#include "region/request/file_vote.h"

#include <catch2/catch.hpp>

#include "region/core/cluster/rings.h"
#include "tests/region/serving.h"
#include "tests/topology/small_topology.h"

namespace atolldb::region {
namespace {

using topology::Revision;
using topology::testing::one_region;

constexpr RegionId kHome{};
constexpr NodeNumber kDead{1};

// Node 4 comes into the ring of three, and node 1 does not run.
Revision growing(uint32_t r, uint32_t w) {
  topology::Topology three = one_region("---", 3), four = one_region("----", 3);
  three.regions[0].r = r;
  three.regions[0].w = w;
  Revision next = *topology::next_revision(Revision(three), four, true);
  next.dead = {kDead};
  return next;
}

// A partition that node 1 held with others, and leaves or keeps.
PartitionId moving(const Rings& rings, bool keeps) {
  for (uint16_t p = 0; p < 256; ++p)
    if (rings.moves(PartitionId{p}) && rings.target(PartitionId{p}).has(kDead) == keeps)
      return PartitionId{p};
  FAIL("there is one");
  return {};
}

TEST_CASE("file vote: a promise keeps earlier ballots out; a later file begins anew", "[region]") {
  FileVote vote;
  CHECK(vote.answer(0, {1, 20, {}}));
  CHECK_FALSE(vote.answer(0, {1, 10, "late"}));
  CHECK(vote.answer(0, {1, 20, "first"}));
  CHECK((vote.accepted == 20 && vote.file == "first"));
  CHECK(vote.answer(0, {1, 30, {}}));
  CHECK((vote.promised == 30 && vote.file == "first"));  // whoever asked goes on with this one
  CHECK(vote.answer(1, {2, 5, {}}));
  CHECK((vote.number == 2 && vote.accepted == 0 && vote.file.empty()));
}

TEST_CASE("file vote: of what the node goes by or has gone past, nothing; a mere question, nothing",
          "[region]") {
  FileVote vote{3, 7, 7, "third"};
  CHECK_FALSE(vote.answer(3, {3, 9, "other"}));
  CHECK_FALSE(vote.answer(0, {2, 9, "other"}));
  CHECK_FALSE(vote.answer(2, {4, 0, {}}));
  CHECK((vote.number == 3 && vote.promised == 7 && vote.file == "third"));
}

TEST_CASE("file vote: written and read", "[region]") {
  const auto vote = decode_vote(encode_vote({3, 7, 6, "third"}));
  REQUIRE(vote);
  CHECK((vote->number == 3 && vote->promised == 7 && vote->accepted == 6 && vote->file == "third"));
  const auto ballot = decode_ballot(encode_ballot({3, 7, "third"}));
  REQUIRE(ballot);
  CHECK((ballot->number == 3 && ballot->ballot == 7 && ballot->file == "third"));
  CHECK(decode_vote("").error().code == Errc::corrupt);
}

TEST_CASE("file vote: what is no topology file, refused and nothing changes", "[region]") {
  testing::World world(testing::one_region(1));
  testing::start(world);
  const auto ask = [&](const FileBallot& ballot) {
    Request request;
    request.op = Op::file;
    request.args = {encode_ballot(ballot)};
    return world.call(world.node(0, 0), std::move(request));
  };
  CHECK(ask({1, 5, "no file"}).outcome == Outcome::rejected);
  const Response now = ask({1, 0, {}});
  REQUIRE(now.values.size() == 1);
  CHECK(decode_vote(now.values[0])->promised == 0);
}

TEST_CASE("dead replicas: in the old ring they do not count, and as many promises are needed", "[region]") {
  const Rings rings(growing(2, 2), kHome);
  const Members both = rings.members(moving(rings, true), 1);
  REQUIRE(both.rings().size() == 2);
  const RingMembers &target = both.rings()[0], &old = both.rings()[1];
  CHECK((target.silent.empty() && target.counts(kDead)));
  CHECK((old.has(kDead) && !old.counts(kDead) && old.running() == 2));
  CHECK((old.promises() == 2 && old.w == 2 && old.r == 2));
}

TEST_CASE("dead replicas: all copies were wanted, the others are enough", "[region]") {
  const Rings rings(growing(1, 3), kHome);
  const PartitionId partition = moving(rings, false);
  const RingMembers old = rings.members(partition, 1).rings()[1];
  CHECK((old.w == 2 && old.r == 1 && old.promises() == 1));
  const RingMembers alone = rings.members(partition, 0).rings()[0];
  CHECK((alone.running() == 2 && alone.w == 2));
  CHECK(rings.members(partition, 2).rings()[0] == rings.target(partition));
}

TEST_CASE("dead replicas: a change goes on without one that was to come, the way back does not", "[region]") {
  Revision next = growing(2, 2);
  CHECK(Rings(next, kHome).excuses(kDead));
  CHECK_FALSE(Rings(next, kHome).excuses(NodeNumber{2}));
  next.change = 2;
  CHECK_FALSE(Rings(next, kHome).excuses(kDead));
}

}  // namespace
}  // namespace atolldb::region
