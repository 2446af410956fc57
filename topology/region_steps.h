#pragma once
// How regions enter and leave a revision of the topology (docs/internals/replication.md, rules 27 to 29).
//
//   a file adds the region        arriving -> (serves)
//   a file lacks the region       (serves) -> giving_notice -> closed -> levelling -> gone
//   the region is declared dead   any step -> levelling -> gone
//
// Every arrow is a revision of its own. Invariants: one region always serves; at most one region is arriving
// or being removed, and no ring changes meanwhile; a region never returns from `levelling` or `gone`.

#include <string>
#include <vector>

#include "topology/revision.h"

namespace atolldb::topology {

// Records in `next` which regions the placed `file` adds, removes, gives up (`dead`) or keeps after all.
// Returns the file that the nodes have to use for that: it still has a region that is being removed.
Result<Topology> step_regions(Revision& next, Topology file, const std::vector<RegionId>& dead);

// Returns the revision in which the region has taken its next step. The caller has seen that the present step
// is complete (region/request/region_progress.h).
Revision after_step(const Revision& now, RegionId region);

// Returns the revision that a node uses if it was started with `file`, which was edited by hand. Such an edit
// may remove the last regions and append others. Errc::refused: it removes another region.
Result<Revision> with_edited_file(const Revision& now, const Topology& file);

// Whether `other` belongs to a cluster that has split from the cluster of `own`, so that a node of `region`
// must never adopt it. That happens when a region is given up although it is only cut off.
bool has_split(const Revision& own, RegionId region, const Revision& other);

}  // namespace atolldb::topology
