#pragma once
// Reads a string in extents (crdt/rows/extent_ids.h): its extents, overlaid with the patches that count.

#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/encoding/sizes.h"
#include "crdt/replica/extent_base.h"
#include "crdt/replica/extent_overlay.h"
#include "crdt/replica/key_state.h"
#include "crdt/rows/extent_ids.h"

namespace atolldb::crdt {

// Returns the winning sibling of a string row if that sibling is a head, and otherwise nullptr.
const Live* winning_head(const Row& string);
// Returns the winner among the heads of each family.
std::vector<const Live*> leading_heads(const Row& string);

class ExtentString {
 public:
  // Reads the layers as if they had their roots. The key must outlive the object.
  ExtentString(const KeyRows& key, std::vector<uint64_t> layers)
      : key_(&key), base_(key, std::move(layers)) {}
  // Reads the family of `head`.
  ExtentString(const KeyState& key, const Live& head);
  // Returns the string that a read shows, if that string is in extents.
  static std::optional<ExtentString> shown_by(const KeyState& key);
  static ExtentString of_expired(const KeyState& key, const Live& head);

  // The base has the layers with a root.
  const ExtentBase& base() const { return base_; }
  const std::vector<uint64_t>& rootless_layers() const { return rootless_; }
  const Overlay& overlay() const;
  uint64_t length() const;
  bool has_surplus() const { return base_.has_surplus(); }
  // These two show each extent as one version, which has the values of its patches, too.
  ExtentSlot slot(uint64_t number) const;
  // Visits the slots that have values, until the visitor returns false. The visitor may read rows.
  void walk(uint64_t first, uint64_t last, const std::function<bool(const ExtentSlot&)>& visit) const;
  // Works like substr().
  Bytes bytes(uint64_t offset, uint64_t count) const;

 private:
  ExtentSlot patched(ExtentSlot stored) const;

  const KeyRows* key_;
  ExtentBase base_;
  std::vector<uint64_t> rootless_;
  mutable std::optional<Overlay> overlay_;
  mutable std::optional<uint64_t> length_;
};

// Replaces each family's heads by one sibling with the string's bytes. A winner of more than `bytes_max`
// bytes gets only its beginning. A loser of more than kValueBytesMax bytes is left out, and counts among the
// ExtentLosses.
KeyState with_expanded_heads(const KeyState& key, uint64_t bytes_max = kValueBytesMax);

// Returns whether the replica's origin has several regions that change extents directly, as before format 16.
bool may_show_gaps(const Replica& replica);
// Errc::busy: the string may have zeros in place of appended bytes that are still in flight.
Status check_appends_arrived(const KeyState& key);

// -- Dumps and the change feed

// Returns whether the key shows a string in extents that began as zeros, and was changed only bit by bit.
bool shows_bitmap(const KeyState& key);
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
