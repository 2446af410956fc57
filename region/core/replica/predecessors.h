#pragma once
// The updates that a replica must have merged before it merges a given update (rule 13 of
// docs/internals/replication.md). crdt::Replica::ready() tells whether a version vector has them all.

#include <algorithm>

#include "crdt/deltas/delta.h"

namespace atolldb::region {

// Returns whether `test` holds for any update that `delta` has to follow.
template <typename Test>
bool any_predecessor(const crdt::Delta& delta, const Test& test) {
  bool found = false;
  if (!delta.after.empty()) delta.after.each([&](const Dot& dot) { return !(found = test(dot)); });
  return found || delta.any_part([&](const crdt::Part& part) {
    return (part.after_add > 0 && test(Dot{crdt::actor_of(part.name), part.after_add})) ||
           std::ranges::any_of(part.after, test);
  });
}

}  // namespace atolldb::region
