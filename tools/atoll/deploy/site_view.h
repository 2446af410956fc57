#pragma once
// A site of a stretched cluster is deployed like a region: its name is in the names of its nodes, and it has
// its own manifests. These functions translate between a topology and that view of it.

#include "topology/topology.h"

namespace atolldb::tools {

// Returns a topology with one region for each site, and without zones. A cluster that is not stretched is
// returned as it is.
topology::Topology sites_as_regions(topology::Topology cluster);
// Reverses sites_as_regions(). `region` has the settings of the stretched region.
topology::Topology regions_as_sites(topology::Topology view, topology::Region region);

}  // namespace atolldb::tools
