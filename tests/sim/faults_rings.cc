// People who apply another topology file.

#include <algorithm>

#include "tests/sim/faults.h"

namespace atolldb::sim {

namespace {
const Quorum* fitting(const std::vector<Quorum>& quorums, size_t nodes, Prng& dice) {
  std::vector<const Quorum*> out;
  for (const Quorum& quorum : quorums)
    if (quorum.n <= nodes) out.push_back(&quorum);
  return out.empty() ? nullptr : out[dice.below(out.size())];
}
}  // namespace

// Nodes come or go, or both, or other quorums count from now on; or all of it is taken back. Beside stewards,
// operators also take nodes out of the ring and bring them back.
bool Faults::change_ring(const PlannedFault& fault) {
  static const std::vector<Quorum> kQuorums{{3, 2, 2}, {3, 1, 3}, {3, 3, 1}, {5, 3, 3},
                                            {4, 2, 3}, {1, 1, 1}, {2, 1, 2}};
  if (!serves_clients(fault.a)) return false;
  Prng dice(fault.amount);
  const topology::Revision& now = world_.revision();
  const auto apply = [&](const topology::Topology& file) {
    // A damaged row of the only replica would count as the loss of all disks, which G1 does not cover.
    const auto is_in_region = [&](const auto& one) { return world_.region_of(one.first) == fault.a; };
    if (file.regions[fault.a].n == 1 && std::ranges::any_of(latent_, is_in_region)) return false;
    return world_.apply(file, dice.next());
  };
  if (world_.options().out_after > Duration{} && Prng(fault.amount ^ 0x6f7574).chance(1, 3)) {
    const topology::Region& home = now.file.regions[fault.a];
    const NodeNumber node = home.nodes[dice.below(home.nodes.size())];
    topology::OutNodes out = now.out;
    if (std::erase_if(out, [node](const auto& one) { return one.node == node; }) == 0)
      out.push_back({node, true});
    return home.n > 1 && world_.set_out(out, dice.next());
  }
  if (now.moves() && Prng(~fault.amount).chance(1, 2))
    for (uint32_t j = 0; j < world_.options().nodes; ++j)
      if (world_.give_up(world_.machine(fault.a, j))) return true;
  if (now.moves() && dice.chance(1, 3)) return apply(now.other);
  topology::Topology file = now.target();
  std::vector<NodeNumber>& nodes = file.regions[fault.a].nodes;
  topology::Region& region = file.regions[fault.a];
  const uint64_t what = dice.below(4);
  std::vector<const topology::Node*> others;
  for (const topology::Node& node : world_.topology().nodes)
    if (raw(node.region) == fault.a && file.find(node.number) == nullptr) others.push_back(&node);
  if (what < 2 && !others.empty()) {
    const topology::Node& comes = *others[dice.below(others.size())];
    nodes.push_back(comes.number);
    file.nodes.push_back(comes);
    std::ranges::sort(file.nodes, {}, &topology::Node::number);
  }
  if (what > 0 && what < 3 && nodes.size() > region.n) {
    const NodeNumber goes = nodes[dice.below(nodes.size() - (what == 1 ? 1 : 0))];
    std::erase(nodes, goes);
    std::erase_if(file.nodes, [&](const topology::Node& node) { return node.number == goes; });
  }
  if (what == 3)
    if (const Quorum* quorum = fitting(kQuorums, nodes.size(), dice)) {
      region.n = quorum->n;
      region.r = quorum->r;
      region.w = quorum->w;
    }
  return apply(file);
}

}  // namespace atolldb::sim
