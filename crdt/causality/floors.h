#pragma once
// A floor is the set of all dots that a node can have issued up to one of its starts. It takes one entry of a
// DotSet, however many starts it has. A *fold* is the update that adds floors to a partition's version vector
// (docs/internals/replication.md, rules 38 to 40).
//
// A dot of a floor names an update only if it is in Fold::issued. The other dots are *fillers*, which count
// as updates without effect. A replica that has all issued dots may therefore add the whole floor to its
// version vector.

#include <cstdint>

#include "crdt/causality/dot_set.h"

namespace atolldb::crdt {

struct Fold {
  DotSet floors;
  DotSet issued;  // the updates beneath the floors, and the floors of earlier folds
};

// Adds the floor that ends with `last_start`. Requires: the set has no dots of this node or a later one.
inline void append_floor(DotSet& set, NodeNumber node, uint32_t last_start) {
  const Actor last{node, last_start, UINT32_MAX};
  set.append({last, kDotCounterMax, {}, rank_of(last)});
}

inline DotSet floors_of(const DotSet& set) {
  DotSet out;
  for (const DotSet::Entry& entry : set.entries())
    if (entry.is_floor()) out.append(DotSet::Entry(entry));
  return out;
}

inline bool is_beneath_floor(const DotSet& set, const Actor& actor) {
  const DotSet::Entry* entry = set.find(actor);
  return entry != nullptr && entry->is_floor();
}

inline DotSet beneath(DotSet dots, const DotSet& floors) {
  dots.intersect(floors);
  return dots;
}

// Returns the updates in `clock` that the fold takes for fillers. Only an outdated disk can have such
// updates.
inline DotSet strays_of(const DotSet& clock, const Fold& fold) {
  return minus(minus(beneath(clock, fold.floors), fold.issued), floors_of(clock));
}

}  // namespace atolldb::crdt
