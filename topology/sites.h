#pragma once
// The rules for the topology of a stretched cluster, whose only region has distant sites as its zones
// (docs/reference/topology.md). Whether a cluster is stretched is a part of Topology::digest. So such a
// cluster has never accepted a weak write, and has never had a node that does not know these rules.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "topology/topology.h"

namespace atolldb::topology {

inline constexpr uint8_t kFirstStretchedFormat = 15;
inline constexpr uint16_t kAllDatabases = UINT16_MAX;  // These are whole by default in a stretched cluster.
inline constexpr const char* kWhyOneRegion =
    "a stretched cluster has only one region, because regions accept writes without asking each other";

// Returns the zones of the nodes, in the order of the nodes' numbers.
std::vector<std::string> sites_of(const Topology& topology);
// Returns the sites that have nodes in the ring of a stretched cluster. Pass Revision::ring_file().
std::vector<std::string> sites_in_ring(const Topology& topology);

struct SiteMistake {
  std::string key;  // The setting that is wrong, or "region" if there are several regions.
  std::string found, expected;
  NodeNumber node{};  // This is 0 unless the setting belongs to a node.
};
// Returns the first setting that a stretched cluster cannot have. Other clusters have no such settings.
std::optional<SiteMistake> find_site_mistake(const Topology& topology);

struct VitalSite {
  std::string name;
  bool loses_data = false;  // Some acknowledged writes may be stored only at this site.
  friend bool operator==(const VitalSite&, const VitalSite&) = default;
};
// Returns the sites of a stretched cluster without which some partition has no quorum. Pass
// Revision::ring_file() to take account of the nodes that are out of the ring.
std::vector<VitalSite> find_vital_sites(const Topology& topology);

// A location is a site of a stretched cluster, or a region of any other cluster.
std::vector<std::string> locations_of(const Topology& topology);
const std::string& location_of(const Topology& topology, const Node& node);
bool has_location(const Topology& topology, const std::string& name);
inline std::string location_noun(const Topology& topology) {
  return topology.is_stretched() ? "site" : "region";
}

}  // namespace atolldb::topology
