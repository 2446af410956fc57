#pragma once
// The part of a set of dots that some actors issued. A range is judged by its last actor.

#include "crdt/causality/dot_set.h"

namespace atolldb::crdt {

template <typename Keep>
DotSet restrict_to(const DotSet& set, Keep&& keep) {
  DotSet out;
  for (const DotSet::Entry& entry : set.entries())
    if (keep(entry.actor)) out.append(DotSet::Entry(entry));
  return out;
}

}  // namespace atolldb::crdt
