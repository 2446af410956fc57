#pragma once
// Reads a string in extents (crdt/rows/extent_ids.h). The common rules merge its rows, and a read then merges
// the siblings that all layers of the string have in a slot. Extent rows have no expiry times.

#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/encoding/sizes.h"
#include "crdt/replica/key_state.h"
#include "crdt/rows/extent_ids.h"

namespace atolldb::crdt {

// The merged values of one slot.
struct ExtentSlot {
  struct Version {
    Extent extent;
    Dot dot;  // The dot and the timestamp are those of the latest write.
    Hlc hlc;
    std::vector<std::pair<RowName, Dot>> values;
  };
  uint64_t number = 0;
  // There is one version for each line, and the winner comes first. Original bytes give way to a
  // line that has replaced them.
  std::vector<Version> versions = {};

  void add(const RowName& row, const Live& value);
  uint64_t end() const { return versions.empty() ? 0 : versions.front().extent.end; }
  // Returns the winner's bytes, as far as a string of this length has them. If the string reaches beyond the
  // winner's end, the losers supply the rest.
  BitPlane bits(uint64_t length = UINT64_MAX) const;
};

// Returns the winning sibling of a string row if that sibling is a head, and otherwise nullptr.
const Live* winning_head(const Row& string);
// Returns the winner among the heads of each family.
std::vector<const Live*> leading_heads(const Row& string);

class ExtentString {
 public:
  // The key must outlive the object.
  ExtentString(const KeyRows& key, std::vector<uint64_t> layers) : key_(&key), layers_(std::move(layers)) {}
  // Reads the family of `head`.
  ExtentString(const KeyState& key, const Live& head);
  // Returns the string that a read shows, if that string is in extents.
  static std::optional<ExtentString> shown_by(const KeyState& key);

  const std::vector<uint64_t>& layers() const { return layers_; }
  uint64_t length() const { return measures().length; }
  // Returns the reach for the next head of the string, which then has this length.
  uint64_t reach_for_head(uint64_t length) const { return has_tail() ? reach_of_heads_ : length; }
  bool has_tail() const { return measures().has_tail; }
  // Returns whether the string ends before its winning tail, because appended bytes are missing.
  bool is_cut() const { return measures().is_cut; }
  // Returns Errc::unavailable while padding may stand in the place of bytes that are still in flight.
  Status check_arrived() const;
  ExtentSlot slot(uint64_t number) const;
  // Visits the slots that have values, until the visitor returns false. The visitor may read rows.
  void walk(uint64_t first, uint64_t last, const std::function<bool(const ExtentSlot&)>& visit) const;
  // Visits the slots behind the string's end, which a losing APPEND has left.
  void walk_surplus(const std::function<bool(const ExtentSlot&)>& visit) const;
  bool has_surplus() const;
  // Works like substr().
  Bytes bytes(uint64_t offset, uint64_t count) const;

 private:
  struct Measures {
    uint64_t length = 0;
    bool has_tail = false, is_cut = false, awaits_bytes = false;
  };
  const Measures& measures() const;
  uint64_t first_gap(uint64_t from, uint64_t to) const;
  void demote_deleted(ExtentSlot& slot) const;

  const KeyRows* key_;
  std::vector<uint64_t> layers_;
  uint64_t reach_of_heads_ = 0;
  mutable std::optional<Measures> measures_;
  mutable std::optional<std::vector<DotSet>> deletes_;
};

// Replaces each family's heads by one sibling with the string's bytes. A winner of more than `bytes_max`
// bytes gets only its beginning. A loser of more than kValueBytesMax bytes is left out, and counts among the
// ExtentLosses.
KeyState with_expanded_heads(const KeyState& key, uint64_t bytes_max = kValueBytesMax);

// -- Dumps and the change feed

// Returns whether the key shows a string in extents that one value can hold.
bool fits_one_value(const KeyState& key);
// Returns the key's type, or Type::extents for a string in extents that is not small.
Type dumped_type(const KeyState& key);
// These return a slot as a row whose subject and value are those of its item (crdt/deltas/extent_items.h).
// The row is empty if the slot has only zeros. Requires: the key shows a string in extents.
Row extent_item_row(const KeyState& key, uint64_t slot);
void walk_extent_items(const KeyState& key, uint64_t first,
                       const std::function<bool(const RowName&, Row&&)>& visit);

}  // namespace atolldb::crdt
