#include "region/core/coordinator/signs_of_life.h"

#include <catch2/catch.hpp>

#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;

namespace {
struct Speaker : CoordinatorRig {
  // To how many a frame goes after a tick.
  size_t beat() {
    std::vector<std::pair<NodeNumber, Bytes>> frames;
    signs.beat();
    node.work.out.take_frames(signs.header(), frames);
    for (const auto& [to, frame] : frames) node.peers.find(to)->said = node.now.monotonic;
    return frames.size();
  }
  region::Fitness fitness{node, node.peers};
  region::SignsOfLife signs{node, node.work, fitness};
};
}  // namespace

TEST_CASE("signs of life: with the first tick, again after a while, and at once with news", "[region]") {
  Speaker at;
  CHECK(at.beat() == 2);
  CHECK(at.beat() == 0);
  at.node.now.monotonic = at.node.now.monotonic + region::Peers::kHeartbeatLocal;
  CHECK(at.beat() == 2);
  at.node.full = true;
  CHECK(at.signs.header().full);
  CHECK(at.beat() == 2);
  CHECK(at.beat() == 0);
}

TEST_CASE("signs of life: no vote while the node has not settled on its start", "[region]") {
  Speaker at;
  at.node.own.standing = region::Standing::vote;
  at.node.own.joining = true;
  CHECK_FALSE(at.signs.header().vote);
  at.node.own.joining = false;
  CHECK(at.signs.header().vote);
  CHECK(at.signs.header().cluster == at.signs.cluster());
}
