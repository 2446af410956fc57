#pragma once
// Decides when a table uses side trees (lmdb_sides.h).

#include <cstddef>
#include <functional>

namespace atolldb::storage {

struct SidePolicy {
  // Older versions would overlook side trees, so this must return false while they can open the directory.
  std::function<bool()> is_allowed = [] { return false; };
  // A generation gets a side tree if the tree of rows has so many rows between two rows of the generation.
  size_t distance_min = 32;
  // The tree of rows has so many rows for each row of the side trees. The sweep meets twice the average
  // density, so it changes every tenth row.
  size_t rows_per_side_row = 20;
};

}  // namespace atolldb::storage
