#include "topology/topology.h"

#include <algorithm>

#include "crdt/base/printable.h"
#include "topology/format.h"
#include "topology/places.h"

namespace atolldb::topology {

const Node* Topology::find(std::string_view node_name) const {
  const auto it = std::ranges::find(nodes, node_name, &Node::name);
  return it == nodes.end() ? nullptr : &*it;
}

const Node* Topology::find(NodeNumber number) const {
  const auto it = std::ranges::lower_bound(nodes, number, {}, &Node::number);
  return it == nodes.end() || it->number != number ? nullptr : &*it;
}

const Region* Topology::find_region(std::string_view name) const {
  const auto it =
      std::ranges::find_if(regions, [name](const Region& one) { return one.name == name && !is_gone(one); });
  return it == regions.end() ? nullptr : &*it;
}

const Region& Topology::region(RegionId id) const {
  ensure(raw(id) < regions.size(), "a region of this topology");
  return regions[raw(id)];
}

std::string Topology::region_of(NodeNumber number) const {
  const Node* node = find(number);
  return node == nullptr ? "node " + std::to_string(raw(number)) : region(node->region).name;
}

const Link* Topology::link(RegionId a, RegionId b) const {
  const auto it = std::ranges::find_if(
      links, [&](const Link& l) { return (l.a == a && l.b == b) || (l.a == b && l.b == a); });
  return it == links.end() ? nullptr : &*it;
}

uint64_t Topology::file_hash() const { return hash_of(*this); }

std::string Topology::file_digest() const { return hex_word(file_hash()); }

}  // namespace atolldb::topology
