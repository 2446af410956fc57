#pragma once
// Tells the mutators of a replica for which region they write, and which formats they may use.

#include "crdt/replica/replica.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

inline crdt::Origin origin_of(const NodeState& node) {
  return {
      .region = node.region,
      .regions = node.topology.regions.size(),
      .records_activity = node.compatibility.allows(Feature::consumer_activity),
      .versions_lists = node.compatibility.allows(Feature::list_versions),
      .records_basis = node.topology.regions.size() > 1 && node.compatibility.allows(Feature::sibling_basis),
      .packed_from =
          node.compatibility.allows(Feature::packed_items) ? node.clears.merged_at_once_max : SIZE_MAX,
      .has_extents = node.compatibility.allows(Feature::extents),
      .fenced_databases = node.has_other_regions() && node.compatibility.allows(Feature::database_settings)
                              ? node.topology.fenced_databases()
                              : uint16_t{0},
      .cache_databases = node.topology.cache_databases(),
      .marks_sums = node.has_other_regions() && node.compatibility.allows(Feature::copied_sums),
      .marks_item_sums = node.has_other_regions() && node.compatibility.allows(Feature::copied_item_sums),
      .has_patches = node.has_other_regions() && node.compatibility.allows(Feature::string_patches),
      .has_key_fences = node.compatibility.allows(Feature::key_fences),
      .volatile_databases = node.topology.volatile_databases()};
}

// Reads depend on the origin only until strings have patches (crdt::may_show_gaps).
inline void set_origin_for_read(const NodeState& node, crdt::Replica& data) {
  if (!data.origin().has_patches && node.has_other_regions()) data.set_origin(origin_of(node));
}

}  // namespace atolldb::region
