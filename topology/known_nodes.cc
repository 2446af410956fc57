#include "topology/known_nodes.h"

#include <algorithm>

#include "topology/wording.h"

namespace atolldb::topology {
namespace {

// Names the public key, address or name that the two nodes share, or returns "" if they share none.
std::string shared(const Node& known, const Node& node) {
  if (!node.public_key.empty() && known.public_key == node.public_key) return "the public key";
  if (node.peer.port != 0 && known.peer.host == node.peer.host && known.peer.port == node.peer.port)
    return "the address " + node.peer.text();
  return known.name == node.name ? "the name" : "";
}

}  // namespace

std::string names_of_nodes(const Topology& file, const std::vector<NodeNumber>& nodes) {
  return joined(nodes, [&](NodeNumber node) { return file.find(node)->name; });
}

std::string why_not_without(const std::string& names) {
  return "w replicas of some partitions do not run (" + names +
         "): what was written last may be on their disks alone. Start one of them; if their disks are lost, "
         "start "
         "all of them with empty data directories (docs/operations/nodes.md#replacing-a-disk)";
}

bool has_moved(const Node& before, const Node& after) {
  const auto differs = [&](Address Node::*door) {
    return (before.*door).host != (after.*door).host || (before.*door).port != (after.*door).port;
  };
  return before.public_key != after.public_key || differs(&Node::resp) || differs(&Node::http) ||
         differs(&Node::peer) || differs(&Node::client) || differs(&Node::ring);
}

std::vector<const Node*> nodes_moved(const Topology& before, const Topology& after, RegionId region) {
  std::vector<const Node*> out;
  for (const Node& node : after.nodes) {
    const Node* known = before.find(node.number);
    if (node.region == region && known != nullptr && has_moved(*known, node)) out.push_back(&node);
  }
  return out;
}

std::string find_mixed_up(const Topology& known, const Topology& file) {
  for (const Node& node : file.nodes) {
    const Node* owner = known.find(node.number);
    if (owner == nullptr) continue;  // The number is new, as for a machine that replaces a dead one.
    for (const Node& other : known.nodes) {
      if (other.number == node.number) continue;
      const std::string what = shared(other, node);
      if (what.empty()) continue;
      return "node " + node.name + " has number " + std::to_string(raw(node.number)) + " and " + what +
             " of number " + std::to_string(raw(other.number)) + ": in the cluster, number " +
             std::to_string(raw(owner->number)) + " is " + owner->name + " and number " +
             std::to_string(raw(other.number)) + " is " + other.name +
             ". A number stays with its node for life, also where others are taken out" +
             (what.starts_with("the address")
                  ? ". To give " + owner->name + " that address, apply a file without " + other.name +
                        " first"
                  : "");
    }
  }
  return {};
}

std::string find_moved_together(const Topology& known, const Topology& file) {
  for (const Region& region : file.regions) {
    const auto moved = nodes_moved(known, file, region.id);
    if (moved.size() < 2) continue;
    const std::string& first = moved.front()->name;
    return "region " + region.name + ": found other addresses, ports or public keys for " +
           std::to_string(moved.size()) + " nodes (" + joined(moved, &Node::name) +
           "), expected one at most: if they were wrong, the region could not even take them back. Change "
           "one "
           "after the other: apply a file that changes " +
           first + " alone, start " + first + " with it, and go on with " + moved[1]->name +
           " once `atoll status` shows the vote of " + first;
  }
  return {};
}

}  // namespace atolldb::topology
