#include <array>
#include <catch2/catch.hpp>

#include "region/request/moved_data.h"
#include "region/request/versioned.h"

namespace atolldb::region {
namespace {

// One node has got the only partition directly from the origin. The other node has a passed-on copy.
struct TwoRepairs {
  TwoRepairs() {
    for (KeptRepair& node : nodes) {
      node.clocks_before.resize(1);
      node.clocks_before[0].insert(value);
      node.present = {{.clock = node.clocks_before[0]}};
    }
    nodes[0].paths = {static_cast<char>(SyncPath::direct)};
    nodes[1].paths = {static_cast<char>(SyncPath::passed_on)};
    nodes[1].present[0].clock.insert(removal);
    nodes[1].present[0].moves.insert(removal);
  }

  bool is_copy_superseded() const {
    std::vector<KeptRepair> sent;
    sent.reserve(nodes.size());
    for (const KeptRepair& node : nodes)
      sent.push_back(
          decode_versioned<KeptRepair>(KeptRepair::kVersion, encode_versioned(KeptRepair::kVersion, node), "")
              .value());
    return superseded_copies(sent[1], sent).dots[0].contains(value);
  }

  const Dot value{{NodeNumber{4}, 1, 1}, 1}, removal{{NodeNumber{1}, 1, 1}, 1};
  std::array<KeptRepair, 2> nodes;
};

}  // namespace

TEST_CASE("superseded copies: a node that lacks a move's removal supersedes nothing", "[region]") {
  TwoRepairs repairs;
  CHECK_FALSE(repairs.is_copy_superseded());
  repairs.nodes[0].present[0].clock.insert(repairs.removal);
  CHECK(repairs.is_copy_superseded());
}

}  // namespace atolldb::region
