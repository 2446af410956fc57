#pragma once
// A timer inherits the names of overwritten values from the timers that it replaces (rule 5 of
// tests/model/EXPIRY.md). A third region may receive the timer before the overwrite, and the old value would
// otherwise fall back to its own expiry time there.

#include <cstddef>
#include <vector>

#include "crdt/base/ids.h"

namespace atolldb::crdt {

inline constexpr size_t kOverwrittenNamesMax = 16;

// Appends at most kOverwrittenNamesMax of the `overwritten` dots to `names`. It prefers each actor's first
// value, which may depend most on the timer, and then the latest values, whose overwrites are in flight.
void inherit_overwritten(std::vector<Dot> overwritten, std::vector<Dot>& names);

}  // namespace atolldb::crdt
