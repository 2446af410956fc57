#pragma once
// Agrees with the nodes on what the next topology file is (docs/internals/replication.md, rule 22): `atoll
// topology apply` may be called by several people at once, from places that reach different nodes.
//
// Older nodes and older `atoll` know a file's number by a key in each region instead. It is written where
// that can be.

#include <optional>
#include <vector>

#include "tools/atoll/connect/known_cluster.h"

namespace atolldb::tools {

// Regions keep each topology file under this key while it is handed over.
Key key_of_file(uint64_t number, const topology::Region& region);

// `now`: what the nodes go by. Errc::refused: another file gets the number. Errc::unavailable: too few nodes
// answer; nobody has been told of the file.
Status agree_on(const KnownCluster& known, const topology::Revision& now, const topology::Revision& next,
                const std::vector<RegionId>& dead = {});

// The next file, which somebody has begun to agree on and not handed over; these nodes are asked.
std::optional<topology::Revision> find_begun(const KnownCluster& known, const topology::Revision& now,
                                             const std::vector<NodeNumber>& nodes);

}  // namespace atolldb::tools
