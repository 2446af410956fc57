#include "region/core/state/conflict_counts.h"

namespace atolldb::region {

void ConflictCounts::add(const crdt::Conflict& conflict,
                         const std::function<RegionId(NodeNumber)>& region_of) {
  Kind kind{conflict.lost, conflict.what, conflict.field.has_value(), {region_of(conflict.dot.actor.node)}};
  if (!conflict.lost && conflict.shown_dot.counter > 0)
    kind.regions.insert(region_of(conflict.shown_dot.actor.node));
  for (const Dot& dot : conflict.by) kind.regions.insert(region_of(dot.actor.node));
  ++counts_[kind];
}

}  // namespace atolldb::region
