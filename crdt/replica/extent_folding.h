#pragma once
// A *fold* moves the stable patches of a string into its extents, and the lost ones into the conflict journal
// (rule 84 of docs/internals/replication.md).
//
// Invariants: a fold changes no read. A write is folded whole, and not before the earlier writes that it
// overlaps. The folds of a key follow each other, so only one region may make them.

#include "crdt/replica/extent_layers.h"
#include "crdt/replica/extent_string.h"

namespace atolldb::crdt {

// Folds a limited number of patches, and appends the resulting parts to the delta. Returns whether the caller
// should call again to examine further patches.
bool fold_patches(const KeyState& key, const ExtentString& string, const Collectable& allowed, Delta& delta);

}  // namespace atolldb::crdt
