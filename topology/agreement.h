#pragma once
// The quorum that agrees on the next revision (docs/internals/replication.md, rule 22). Nodes that are out of
// the ring keep their vote.

#include <set>
#include <string>
#include <vector>

#include "topology/revision.h"

namespace atolldb::topology {

// Whether these nodes can agree: more than half of the regions have more than half of their nodes among them;
// or half, with the first one. A region that is still arriving has no vote. If the operator has declared
// regions `dead`, all other regions together are enough, too.
bool are_enough(const Revision& now, const std::set<NodeNumber>& nodes,
                const std::vector<RegionId>& dead = {});
// Names the regions that lack nodes for that: "region eu: 1 of 3". Empty: none.
std::string find_missing(const Revision& now, const std::set<NodeNumber>& nodes,
                         const std::vector<RegionId>& dead = {});

}  // namespace atolldb::topology
