#pragma once
// Computes the revisions for `atoll node out`, `in` and `hold` (docs/operations/self-healing.md), and for
// `atoll topology home`.

#include <cstdint>
#include <string>
#include <vector>

#include "tools/atoll/connect/known_cluster.h"
#include "topology/change.h"

namespace atolldb::tools {

struct NodeOrder {
  enum class Kind : uint8_t { out, in, hold, home };
  Kind kind = Kind::out;
  std::vector<std::string> names;
  uint64_t hold_ms = 0;   // 0 ends a hold.
  std::string site = {};  // the new home
  bool fixed = false;     // Only the nodes of the new home stay in the ring.
};

// Returns the topology after the order. Errc::invalid: the cluster has no such site.
Result<topology::Topology> file_after(const topology::Revision& now, const NodeOrder& order);
// Returns the nodes that are out after the order. Errc::invalid: a name is unknown.
Result<topology::OutNodes> out_after(const topology::Revision& now, const NodeOrder& order);
// Returns the revision that follows a `hold`. The hold ends by the clocks of the nodes in `statuses`.
Result<topology::Revision> revision_with_holds(const topology::Revision& now, const NodeOrder& order,
                                               const Statuses& statuses);

// Says why the cluster does not support these commands yet, or returns "" if it does.
std::string need_of_form(const topology::Revision& now, const Statuses& statuses);

// Describes the step to `file` with the nodes of `out` out of the ring. next_revision_with() has accepted it.
topology::Change change_in_rings(const topology::Revision& now, const topology::Topology& file,
                                 const topology::OutNodes& out);

}  // namespace atolldb::tools
