#pragma once
// Words the errors for a node that was started with a wrong name or key.

#include <string>
#include <string_view>
#include <vector>

#include "topology/names.h"
#include "topology/topology.h"

namespace atolldb::region {

inline std::string no_such_node(const topology::Topology& topology, const std::string& file,
                                const std::string& name) {
  std::string names;
  std::vector<std::string_view> candidates;
  for (const auto& node : topology.nodes) {
    names += (names.empty() ? "" : ", ") + node.name;
    candidates.push_back(node.name);
  }
  std::string text = file + " has no node " + name + "; ";
  if (const auto meant = topology::nearest(name, candidates))
    text += "did you mean " + std::string(*meant) + "? ";
  return text + "its nodes are " + names;
}

// Names the node that owns this key, to help an operator who has mixed up keys.
inline std::string owner_hint(const topology::Topology& topology, const std::string& public_key) {
  for (const auto& node : topology.nodes)
    if (node.public_key == public_key) return "; it is the key of " + node.name + ": is --node right?";
  return "; correct the topology or put the right key there";
}

}  // namespace atolldb::region
