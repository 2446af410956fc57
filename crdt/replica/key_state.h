#pragma once
// The state of a key that most operations read first: the rows before its items, and its type. One walk over
// the store usually finds all of this. The object is a snapshot, and is valid until the replica changes.

#include <vector>

#include "crdt/replica/held_row.h"
#include "crdt/replica/key_rows.h"
#include "crdt/rows/outline.h"

namespace atolldb::crdt {

class KeyState : public KeyRows {
 public:
  // A mutator reads a key `to_write`, and then passes the state to Replica::remember().
  // With `to_find_conflicts`, a key without a string row may lack all totals but its first live one.
  // With `to_describe`, the string row may be an outline, whose long value is empty.
  enum Purpose : uint8_t { to_read, to_write, to_find_conflicts, to_describe };
  KeyState(const Replica& replica, KeyView key, Purpose purpose);

  // -- Types

  // The type that a plain read shows.
  Type type() const {
    if (has_value()) return Type::string;
    return first_collection_ != nullptr ? first_collection_->type : Type::none;
  }
  // Whether operations of the type `wanted` must fail with wrong_type().
  bool is_other_than(Type wanted) const {
    const Type shown = type();
    return shown != Type::none && shown != wanted;
  }
  // Whether a row before the items has a live dot.
  bool has_value() const {
    if (!string_.row.live.empty()) return true;
    for (const HeldRow& total : totals_)
      if (!total.row.live.empty()) return true;
    return false;
  }
  // Whether the collection has items. This may take a walk. Extents do not count.
  bool holds(const Collection& collection) const {
    if (first_collection_ == nullptr || collection.tag < first_collection_->tag) return false;
    return collection.tag == first_collection_->tag ||
           (collection.tag != RowTag::extent && has_items(collection.tag));
  }
  // Whether the collection has items that stand behind another type.
  bool hides(const Collection& collection) const { return collection.type != type() && holds(collection); }
  std::vector<Type> hidden_types() const;

  // -- The rows before the items. A row that is not stored is empty.

  const Row& string() const { return string_.row; }
  Row& string() { return string_.row; }
  // Locates the unexpired value that `to_describe` has left out of string(), if there is one.
  std::optional<ValueSpan> omitted() const { return string_.row.live.empty() ? std::nullopt : omitted_; }
  // Returns the string row with its expired values, and without its stubs.
  Row stored_string() const;
  // string() omits these heads, because their layers are still in flight, or have been collected.
  const std::vector<Live>& rootless_heads() const { return rootless_heads_; }
  // Unexpired heads name these layers, of which only the surviving bits count.
  const std::vector<uint64_t>& rootless_layers() const { return rootless_layers_; }
  // Returns whether a head has overtaken an earlier change of its string.
  bool awaits_heads() const;
  const std::vector<HeldRow>& totals() const { return totals_; }
  // Whether item rows are stored, with or without a live dot.
  bool has_item_rows() const { return has_item_rows_; }

  // -- Expiry

  // The expiry time of what a plain read shows, as TTL answers it.
  uint64_t deadline() const;
  // Whether the rows before the items differ from the stored ones, through timers or expired values.
  bool altered() const { return altered_; }
  // Whether a live dot of the rows before the items has expired.
  bool expired() const { return expired_; }
  // Whether a DEL has anything to remove. Expired values count, because another region may have extended
  // their TTL.
  bool holds_any_value() const;

  // -- Building deltas

  // Returns a part that has seen everything that this replica has of the item, and adds nothing (rule 1).
  Part seen_item(const RowName& row_name, const Row& row) const;
  // Returns an update that removes the key's value. Its parts are not sorted.
  Delta remove_value(const Dot& dot) const;
  // Appends the parts that remove the items of all collections. Returns false, and leaves `delta` incomplete,
  // if that takes more than `rows_max` rows.
  bool clear_items(const Dot& dot, Delta& delta, size_t rows_max = SIZE_MAX) const;
  // Whether a clear has to read even the plain items of the collection.
  bool clears_in_full(const Collection& collection) const;
  // Whether the collection is hidden, and has too many items to journal them in one update.
  bool hides_many(const Collection& collection, size_t packed_from) const;
  // Returns an update that removes `wanted` incremented items, or nothing if the collection has fewer.
  std::optional<Delta> remove_counters(RowTag tag, size_t wanted, const Dot& dot) const;
  // Returns the update that DEL is. A mutator that replaces the key adds its values to this update.
  Delta remove_all(const Dot& dot) const;
  // Completes the result of remove_value() as remove_all() does. Returns false at Replica::removal_limit().
  bool clear_within_limit(const Dot& dot, Delta& delta) const;

 private:
  friend class Replica;  // takes the rows over in remember()

  void describe_string(BytesView bytes);
  void apply_time();
  void resolve_heads();
  std::optional<uint64_t> family_of_survivor(const Live& head) const;
  void find_first_collection(RowTag from);
  bool clear_item_rows(const Dot& dot, Part& header, Delta& delta, size_t rows_max) const;

  HeldRow header_;
  HeldRow string_;
  std::optional<ValueSpan> omitted_;
  std::vector<HeldRow> totals_;
  std::vector<uint64_t> rootless_layers_;
  const Collection* first_collection_ = nullptr;  // that has items
  bool has_item_rows_ = false;
  bool has_lasting_item_ = false;  // The first item is live, and no TTL applies to it.
  bool altered_ = false;
  bool expired_ = false;
};

}  // namespace atolldb::crdt
