#include "region/core/routing/known_coordinators.h"

#include <catch2/catch.hpp>

#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;

namespace {
constexpr PartitionId kPartition{0};

struct Known : CoordinatorRig {
  // The first two other replicas, in the order in which they are asked.
  std::vector<NodeNumber> others() const {
    std::vector<NodeNumber> out;
    for (const NodeNumber replica : node.replicas(kPartition))
      if (replica != self) out.push_back(replica);
    return out;
  }
  region::KnownCoordinators known{node, node.work, [this](PartitionId) { return &partition; }};
};
}  // namespace

TEST_CASE("known coordinators: nobody was named, the holder of the latest epoch is asked, else a replica",
          "[region]") {
  Known at;
  CHECK(at.known.likely(kPartition) == at.others()[0]);
  at.partition.promise({7, at.others()[1], 1});
  CHECK(at.known.likely(kPartition) == at.others()[1]);
}

TEST_CASE("known coordinators: an answer has named one, it is asked until a higher epoch is promised",
          "[region]") {
  Known at;
  at.known.note_named(kPartition, at.others()[1], true);
  CHECK(at.known.likely(kPartition) == at.others()[1]);
  at.partition.promise({7, at.others()[0], 1});
  CHECK(at.known.likely(kPartition) == at.others()[0]);
  at.known.note_named(kPartition, at.others()[1], false);
  at.known.note_down(at.others()[1]);
  CHECK(at.known.likely(kPartition) == at.others()[0]);
}

TEST_CASE("known coordinators: one could not serve and named nobody, the next is asked, and who served stays",
          "[region]") {
  Known at;
  CHECK(at.known.next_to_ask(kPartition) == at.others()[0]);
  at.known.note_named(kPartition, {}, true);
  CHECK(at.known.next_to_ask(kPartition) == at.others()[1]);
  CHECK(at.known.likely(kPartition) == at.others()[0]);
  at.known.note_served(kPartition, at.others()[1]);
  CHECK(at.known.next_to_ask(kPartition) == at.others()[1]);
}

TEST_CASE("known coordinators: an answer says more than that it was in vain, the next one is not asked yet",
          "[region]") {
  Known at;
  at.known.note_named(kPartition, {}, false);
  CHECK(at.known.next_to_ask(kPartition) == at.others()[0]);
  at.known.note_named(kPartition, at.others()[1], true);  // it has named one
  at.known.note_down(at.others()[1]);
  CHECK(at.known.next_to_ask(kPartition) == at.others()[0]);
  at.known.note_served(kPartition, at.others()[1]);  // nobody had been asked in vain
  CHECK(at.known.next_to_ask(kPartition) == at.others()[0]);
}

TEST_CASE("known coordinators: a replica is down, it is not asked, whatever its epoch", "[region]") {
  Known at;
  at.node.peers.find(at.others()[0])->up = false;
  CHECK(at.known.likely(kPartition) == at.others()[1]);
  at.partition.promise({7, at.others()[0], 1});
  CHECK(at.known.likely(kPartition) == at.others()[1]);
}

TEST_CASE("known coordinators: a replica is leaving or has no vote, it is not asked", "[region]") {
  for (const bool leaves : {false, true}) {
    Known at;
    region::Peer& first = *at.node.peers.find(at.others()[0]);
    first.leaving = leaves;
    first.vote = leaves;
    CHECK(at.known.likely(kPartition) == at.others()[1]);
    // The holder of the latest epoch is asked without a vote, too: it may be about to get that back.
    at.partition.promise({7, at.others()[0], 1});
    CHECK(at.known.likely(kPartition) == at.others()[leaves ? 1 : 0]);
  }
}

TEST_CASE("known coordinators: all were asked in vain, it begins again with the first", "[region]") {
  Known at;
  at.partition.promise({7, at.others()[0], 1});  // named twice: by its epoch and as a replica
  for (const size_t expected : {0, 1, 0, 1}) {
    CHECK(at.known.next_to_ask(kPartition) == at.others()[expected]);
    at.known.note_named(kPartition, {}, true);
  }
}

TEST_CASE("known coordinators: an increment is named, with the latest epoch and stamp that are known",
          "[region]") {
  Known at;
  region::Response response;
  response.epoch = {5, at.second, 1};
  response.stamp_ms = 1'000;
  at.known.note_term(kPartition, response);
  at.partition.promise({6, at.third, 1});
  const auto id = at.known.make_id(kPartition, false);
  CHECK(id.epoch.number == 6);
  CHECK(id.made_ms == 1'000);
  CHECK(id.region == at.node.region);
  at.known.note_term(kPartition, {});                    // an answer that tells no epoch
  const auto told = at.known.make_id(kPartition, true);  // that one was rejected
  CHECK(told.epoch.number == 5);
  CHECK(told.nonce != id.nonce);
}
