#pragma once
// How much is done in one turn of the loop, so that requests do not wait behind what is large or gone. Large
// sets and maps are cleared in steps (docs/internals/data-model.md, Clears in steps); Partition::reset()
// empties a whole partition.

#include <cstddef>

#include "crdt/encoding/sizes.h"

namespace atolldb::region {

// Entries that one walk over keys passes, erased ones included: about a millisecond. Its client asks for the
// rest.
inline constexpr size_t kWalkedMax = 2'048;

struct ClearSteps {
  size_t at_once_max =
      crdt::kClearedAtOnceMax;  // rows erased at once; larger collections are cleared in steps
  size_t rows_a_step = 256;
};

}  // namespace atolldb::region
