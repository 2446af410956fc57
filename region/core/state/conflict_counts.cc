#include "region/core/state/conflict_counts.h"

namespace atolldb::region {

void ConflictCounts::add(const crdt::Conflict& conflict,
                         const std::function<RegionId(NodeNumber)>& region_of) {
  // The field of a lost change of a string only tells that loss from others.
  const bool in_field = conflict.field && conflict.row != crdt::RowTag::extent;
  Kind kind{conflict.lost, conflict.what, in_field, {region_of(conflict.dot.actor.node)}};
  if (!conflict.lost && conflict.shown_dot.counter > 0)
    kind.regions.insert(region_of(conflict.shown_dot.actor.node));
  for (const Dot& dot : conflict.by) kind.regions.insert(region_of(dot.actor.node));
  ++counts_[kind];
}

}  // namespace atolldb::region
