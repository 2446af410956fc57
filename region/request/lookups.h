#pragma once
// Counts the reads that have found data, and those that have not.

#include <array>
#include <cstdint>

#include "crdt/base/placement.h"

namespace atolldb::region {

struct Lookups {
  uint64_t hits = 0, misses = 0;
  void count(bool is_hit) { ++(is_hit ? hits : misses); }
};
using LookupsByDatabase = std::array<Lookups, kDatabases>;

}  // namespace atolldb::region
