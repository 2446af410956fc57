#pragma once
// The siblings of an item that has a value, whatever its collection. The item is named as a conflict names
// it, and `tag` says whether it is a map's field, a sorted set's member or a list's item.

#include "crdt/types/lists/lists.h"
#include "crdt/types/maps/maps.h"

namespace atolldb::crdt::any_field {

inline RowName row_of(BytesView field, RowTag tag) {
  return tag == RowTag::item ? lists::row_of_field(field).value_or(RowName{tag, {}}) : field_row(field, tag);
}

inline Result<Siblings> siblings(Replica& replica, KeyView name, BytesView field, RowTag tag) {
  return tag == RowTag::item ? lists::siblings(replica, name, field)
                             : maps::siblings(replica, name, field, tag);
}

inline Result<Mutation> set_with_context(Replica& replica, KeyView name, const maps::FieldValue& value,
                                         const NamedContext& named, const Dot& dot, Hlc hlc, RowTag tag) {
  if (tag != RowTag::item) return maps::set_with_context(replica, name, value, named, dot, hlc, tag);
  return lists::set_with_context(replica, {name, dot, hlc}, value.first, value.second, named);
}

}  // namespace atolldb::crdt::any_field
