#pragma once
// Chooses the positions of new items (docs/internals/data-model.md, Lists). Only the files of this folder
// include this header.

#include <vector>

#include "crdt/replica/list_versions.h"
#include "crdt/types/lists/list_rows.h"

namespace atolldb::crdt::lists {

// Returns the position of the first of `items` pushed items. Each further item lies kListGap further out.
// Errc::too_large: an imported item lies too near the end of all positions.
Result<ListPosition> position_to_push(const KeyRows& key, const Writing& by, End end, size_t items);
// Does the same for a list that consists of one version, whose items lie kVersionGap apart.
Result<ListPosition> position_in_version(const KeyRows& key, const ListVersion& version, End end,
                                         size_t items);

// An item near the place of an insertion.
struct Neighbour {
  ListPosition position = 0;
  std::pair<Hlc, Dot> written;
};
inline constexpr size_t kNeighbours = 3;
// Each side has 1 to kNeighbours items, the nearest first. Errc::too_large: no position is left.
Result<ListPosition> position_between(const std::vector<Neighbour>& left, const std::vector<Neighbour>& right,
                                      const Writing& by);

// Returns whether a push with this timestamp can have chosen the position.
bool may_be_pushed(ListPosition position, Hlc hlc);

}  // namespace atolldb::crdt::lists
