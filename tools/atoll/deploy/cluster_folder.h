#pragma once
// A folder with the topology file and the secrets of all nodes of a cluster, for deployments that hand these
// files to their nodes. The topology file is written last, so a folder that has it is complete. The seed and
// the keys of a folder are never made a second time, because a running cluster may depend on them.
//
//   DIR/topology.toml
//   DIR/token.key
//   DIR/atolld.toml      the settings of all nodes
//   DIR/keys/NODE.key

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/result.h"
#include "tools/atoll/base/placement_choice.h"
#include "topology/topology.h"

namespace atolldb::tools {

std::string replace_all(std::string text, const std::string& from, const std::string& to);

// The regions and nodes that the operator asks for. What is left out stays as it is.
struct ClusterShape {
  std::vector<std::string> regions;
  uint32_t nodes = 0;  // in each region
  PlacementChoice placement;
  bool stretched = false;  // `regions` names the sites of a stretched cluster.

  // Errc::invalid names the wrong option.
  Status check() const;
  bool is_shape_of(const topology::Topology& cluster) const;
};

// Derives the names and addresses of nodes. Every node has a host of its own, and the default ports.
struct NodeNaming {
  std::string prefix;  // of "PREFIXeu-1"
  uint32_t first_index = 1;
  std::string address;  // "{node}" and "{region}" stand for their names

  // `position` counts the nodes of the region from 0. The node has no number and no key yet.
  topology::Node node(const std::string& region, size_t position) const;
};

// Returns `cluster` in that shape. New nodes get numbers above `highest`, and stand-ins for their keys. A
// cluster without regions gets the regions eu, us and ap, with three nodes each, unless `shape` differs.
Result<topology::Topology> reshape(topology::Topology cluster, const ClusterShape& shape,
                                   const NodeNaming& naming, NodeNumber highest);
// Returns a new cluster as reshape() does. The cluster has no seed yet.
Result<topology::Topology> plan_cluster(const std::string& name, const ClusterShape& shape,
                                        const NodeNaming& naming);

class ClusterFolder {
 public:
  explicit ClusterFolder(std::string dir) : dir_(std::move(dir)) {}
  const std::string& dir() const { return dir_; }
  std::string file(const std::string& name) const { return dir_ + "/" + name; }
  std::string topology() const { return file("topology.toml"); }
  std::string token() const { return file("token.key"); }
  std::string settings() const { return file("atolld.toml"); }
  std::string key(const std::string& node) const { return file("keys/" + node + ".key"); }

  // Returns nothing if the folder is empty or missing. Errc::refused: it has files, but no topology file.
  Result<std::optional<topology::Topology>> load() const;
  // Fills an empty folder, and puts the seed and the public keys into `planned`.
  Status create(topology::Topology& planned) const;
  // Makes a key for each node whose number is above `highest`. An earlier key of that name is set aside.
  Status make_keys(topology::Topology& planned, NodeNumber highest) const;

 private:
  std::string dir_;
};

}  // namespace atolldb::tools
