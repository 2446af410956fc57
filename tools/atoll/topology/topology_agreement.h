#pragma once
// Agrees with the nodes on what the next topology file is (docs/internals/replication.md, rule 22): `atoll
// topology apply` may be called by several people at once, from places that reach different nodes.
//
// Older nodes and older `atoll` know a file's number by a key in each region instead. It is written where
// that can be.

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tools/atoll/topology/topology_answers.h"

namespace atolldb::tools {

// Regions keep each topology file under this key while it is handed over.
Key key_of_file(uint64_t number, const topology::Region& region);

// Whether these nodes can agree: more than half of the regions have more than half of their nodes among them;
// or half, with the first one. A region that is still arriving has no vote. If the operator has declared
// regions `dead`, all other regions together are enough, too.
bool are_enough(const topology::Revision& now, const std::set<NodeNumber>& nodes,
                const std::vector<RegionId>& dead = {});
// Names the regions that lack nodes for that: "region eu: 1 of 3". Empty: none.
std::string find_missing(const topology::Revision& now, const std::set<NodeNumber>& nodes,
                         const std::vector<RegionId>& dead = {});

// `now`: what the nodes go by. Errc::refused: another file gets the number. Errc::unavailable: too few nodes
// answer; nobody has been told of the file.
Status agree_on(const topology::Revision& now, const topology::Revision& next,
                const std::vector<RegionId>& dead = {});

// The next file, which somebody has begun to agree on and not handed over; these nodes are asked.
std::optional<topology::Revision> find_begun(const topology::Revision& now,
                                             const std::vector<NodeNumber>& nodes);

}  // namespace atolldb::tools
