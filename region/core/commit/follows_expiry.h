#pragma once
// Recognizes the update of a key that still stores expired values. Those values return if another region has
// extended their TTL.

#include <algorithm>

#include "crdt/deltas/delta.h"

namespace atolldb::region {

inline bool follows_expiry(const crdt::Delta& delta) {
  return delta.any_part([](const crdt::Part& part) {
    return std::ranges::any_of(part.live,
                               [](const crdt::Live& l) { return l.renewed_ms != 0 || !l.earlier.empty(); });
  });
}

}  // namespace atolldb::region
