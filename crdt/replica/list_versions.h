#pragma once
// The versions of a list (rule 68 of docs/internals/replication.md). A *version* consists of the items that
// one update has written as the whole list. Reads show the latest version that has items, and all items that
// belong to no version. tests/model/list_versions_model.py is the executable specification.
//
// The row id of an item names its version, so the common rules merge these rows like all others:
//
//   bits:  100001 | slot 30 | offset 60 | rest of the version's number 21 | mark 1 | hash 10
//
// The first 96 bits are the position (crdt/rows/list_ids.h), which lies between the items that are pushed at
// the left and at the right end. The mark is the inverse of the hash bit that any other id has in its place.

#include <optional>
#include <vector>

#include "crdt/replica/key_rows.h"
#include "crdt/replica/version_summaries.h"
#include "crdt/rows/list_ids.h"

namespace atolldb::crdt {

// This is the distance between the items of a version. It leaves room for four million items on each side.
inline constexpr ListPosition kVersionGap = ListPosition{1} << 37;

class ListVersion {
 public:
  // Returns a version that wins over the versions which the key stores, even if they are expired or cleared.
  static ListVersion next(const KeyRows& key, Hlc now, RegionId region);
  static std::optional<ListVersion> of(const RowName& item);

  // The positions of the version's items lie in [begin(), end()).
  ListPosition begin() const;
  ListPosition end() const;
  ListPosition middle() const { return begin() + (end() - begin()) / 2; }
  bool contains(ListPosition position) const { return begin() <= position && position < end(); }
  // These are the lowest and the highest row id in that range.
  RowId first_id() const;
  RowId last_id() const;
  // Returns first_id() of the versions whose range contains the id, or nothing if no version can contain it.
  static std::optional<RowId> first_id_around(const RowId& id);
  // Requires: contains(position).
  RowName row_at(ListPosition position) const;

  bool wins_over(const ListVersion& other) const { return number_ > other.number_; }
  bool operator==(const ListVersion& other) const { return begin() == other.begin(); }

 private:
  explicit ListVersion(uint64_t number) : number_(number) {}

  uint64_t number_;  // The number consists of the time in milliseconds and 8 bits for the region.
};

// Returns the versions that have unexpired items, the shown version first. This takes one seek, and one more
// for each version.
std::vector<ListVersion> versions_of(const KeyRows& key);
// Visits the live items of one version in their order, like KeyRows::walk_items().
void walk_version(const KeyRows& key, const ListVersion& version, const Rows::Visitor& visit);
VersionSummary summarize(const KeyRows& key, const ListVersion& version, bool with_sequence = false);
// Returns whether the row belongs to one version while the key shows another.
bool is_of_other_version(const KeyRows& key, const RowName& item);
// Returns whether merging these parts may hide or uncover items that they do not name.
bool may_switch_versions(const Replica& replica, const SectionView& section);

}  // namespace atolldb::crdt
