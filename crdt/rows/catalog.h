#pragma once
// The numbers and names of the data types. This header is the only place outside crdt/types that lists them.
// It holds constants, so that loops over rows need no virtual call to learn what a row belongs to. A type's
// behaviour is behind RowType (row_type.h) and DataType (crdt/replica/data_type.h).

#include <array>
#include <cstdint>

namespace atolldb::crdt {

// The kinds of rows, in the order in which a key stores them. On disk and on the wire: never renumber.
enum class RowTag : uint8_t {
  header = 1,         // what a clear has excluded; id zero
  string = 2,         // the siblings of a string, and the timers of the key; id zero
  total = 3,          // one actor's running total and its baseline; id: the actor packed, 6 zero bytes
  element = 4,        // one element of a set; id: XXH3-128 of the element, big-endian
  journal = 5,        // a value that was overwritten unseen; id: its dot packed, or see journal_row()
  field = 6,          // one field of a map: siblings and totals; id: XXH3-128 of the field's name, big-endian
  scored = 7,         // one member of a sorted set, stored like a field whose values are scores
  item = 8,           // one item of a list: siblings; id: its place in the list (list_ids.h)
  entry = 9,          // one entry of a stream; id: its lane and its id (crdt/types/streams/stream_items.h)
  stream_state = 10,  // a top, group, consumer or pending entry of a stream
  extent = 11,        // a part of a string that is changed in place; id: its layer and slot (extent_ids.h)
};

// The type of a key, as clients see it. A counter is a string. If concurrent updates have given a key several
// types, a plain read returns the first one in this order. No key has the type `extents`, which is only the
// form in which dumps show a large string.
enum class Type : uint8_t {
  none = 0,
  string = 1,
  set = 2,
  map = 3,
  zset = 4,
  list = 5,
  stream = 6,
  extents = 7
};

// What a conflict holds. On the wire: never renumber.
enum class Hidden : uint8_t {
  value = 1,    // of a string or a field
  added = 2,    // the sum of increments, in decimal
  element = 3,  // of a set
  set = 4,      // a whole set behind a value of another type, which stands
  map = 5,      // likewise
  zset = 6,     // likewise
  list = 7,     // likewise
  stream = 8,   // likewise
  extents = 9,  // never listed, because extents belong to a sibling of the string
};

// A type that stores each of its items in a row of its own. A type may consist of several collections.
struct Collection {
  Type type;
  RowTag tag;
  Hidden hidden;  // the conflict in which the whole collection stands behind another type
  const char* name;
  // True if each item has a value of its own. Such an item can be in conflict, and can hold totals, which a
  // clear must name row by row.
  bool has_values;
  // True if each replica keeps an index that orders the items by RowType::sort_key() (sort_indexes.h).
  bool is_sorted = false;
};

// Sorted by tag, which is also the order of Type.
inline constexpr std::array kCollections{
    Collection{Type::set, RowTag::element, Hidden::set, "set", false},
    Collection{Type::map, RowTag::field, Hidden::map, "map", true},
    Collection{Type::zset, RowTag::scored, Hidden::zset, "zset", true, true},
    Collection{Type::list, RowTag::item, Hidden::list, "list", true},
    Collection{Type::stream, RowTag::entry, Hidden::stream, "stream", true},
    Collection{Type::stream, RowTag::stream_state, Hidden::stream, "stream", true, true},
    Collection{Type::extents, RowTag::extent, Hidden::extents, "pieces", true},
};

inline constexpr RowTag kLastRowTag = kCollections.back().tag;
static_assert(static_cast<uint8_t>(kLastRowTag) < 16, "the index of conflicts stores a tag in four bits");

constexpr bool is_row_tag(uint64_t number) {
  return number >= static_cast<uint8_t>(RowTag::header) && number <= static_cast<uint8_t>(kLastRowTag);
}

// Whether such rows are a collection's items. Each item is a unit of its own in exchanges.
constexpr bool is_item(RowTag tag) { return tag >= kCollections.front().tag && tag != RowTag::journal; }

// Returns the collection whose `member` equals `value`, or nullptr.
template <typename Value>
constexpr const Collection* find_collection(Value Collection::*member, Value value) {
  for (const Collection& collection : kCollections)
    if (collection.*member == value) return &collection;
  return nullptr;
}

// Whether such rows are items with values of their own.
constexpr bool is_item_with_value(RowTag tag) {
  const Collection* collection = find_collection(&Collection::tag, tag);
  return collection != nullptr && collection->has_values;
}

// Whether such rows are items that an index orders.
constexpr bool is_sorted_item(RowTag tag) {
  const Collection* collection = find_collection(&Collection::tag, tag);
  return collection != nullptr && collection->is_sorted;
}

// Whether the conflict is a whole collection that stands behind another type.
constexpr bool is_collection(Hidden what) { return find_collection(&Collection::hidden, what) != nullptr; }

// The type to which such rows belong.
constexpr Type type_of(RowTag tag) {
  if (tag == RowTag::header || tag == RowTag::journal) return Type::none;
  return is_item(tag) ? find_collection(&Collection::tag, tag)->type : Type::string;
}

// Extents alone do not make their key exist.
constexpr Type key_type_of(RowTag tag) { return tag == RowTag::extent ? Type::none : type_of(tag); }

constexpr const char* name_of(Type type) {
  if (const Collection* collection = find_collection(&Collection::type, type)) return collection->name;
  return type == Type::string ? "string" : "none";
}

}  // namespace atolldb::crdt
