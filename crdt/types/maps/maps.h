#pragma once
// Maps, which Redis calls hashes: observed-remove maps whose fields are registers (after riak_dt_map, and
// Almeida, Shoker and Baquero, 2018, section 7). Each field is a row with its siblings and the totals of all
// actors, so reading or writing a field costs the same in a map of ten fields and in a map of a million.
//
// Every function returns Errc::too_large for a key that exceeds its limit, and mutators also for a field or
// value. Every function returns Errc::wrong_type if the key has another type. A mutator changes nothing; it
// returns the update under the fresh `dot`. `tag` is that of a MapType (map_type.h).

#include <optional>
#include <utility>
#include <vector>

#include "crdt/types/registers/register.h"

namespace atolldb::crdt {

RowName field_row(BytesView field, RowTag tag = RowTag::field);

namespace maps {

extern const CollectionType& kType;
extern const PieceType& kPieces;

// Returns nothing if there is no such field. Errc::overflow if the field's sum exceeds 64 bits.
Result<std::optional<Bytes>> get(Replica& replica, KeyView name, BytesView field, RowTag tag = RowTag::field);
Result<Siblings> siblings(Replica& replica, KeyView name, BytesView field, RowTag tag = RowTag::field);
Result<uint64_t> count(Replica& replica, KeyView name, RowTag tag = RowTag::field);

struct Fields {
  std::vector<std::pair<Bytes, Bytes>> fields;
  Bytes next;  // the position at which the next page begins; empty after the last page
};
// Returns a page of fields in row order, from behind the position `after`, or from the start if that is
// empty. The page ends with `limit` fields, or once they have `bytes_max` bytes (but see may_end_page()).
// A page also ends after very many expired fields, and may then be empty.
// Errc::overflow if a field's sum exceeds 64 bits.
Result<Fields> fields(Replica& replica, KeyView name, BytesView after, size_t limit, size_t bytes_max,
                      RowTag tag = RowTag::field);

using FieldValue = std::pair<BytesView, BytesView>;
// If `values` names a field twice, the later value counts. Without `field_until_ms`, each field keeps its
// TTL.
Result<Mutation> set(Replica& replica, KeyView name, const std::vector<FieldValue>& values, const Dot& dot,
                     Hlc hlc, RowTag tag = RowTag::field, std::optional<uint64_t> field_until_ms = kNever);
// Like set(), but first removes whatever the key holds, of any type.
Result<Mutation> replace(Replica& replica, KeyView name, const std::vector<FieldValue>& values,
                         const Dot& dot, Hlc hlc, RowTag tag);
// Replaces the field's siblings and increments that `named` lists, and keeps the others (rule 3).
Result<Mutation> set_with_context(Replica& replica, KeyView name, const FieldValue& value,
                                  const NamedContext& named, const Dot& dot, Hlc hlc,
                                  RowTag tag = RowTag::field);
Result<Mutation> remove(Replica& replica, KeyView name, const std::vector<BytesView>& field_names,
                        const Dot& dot, Hlc hlc, RowTag tag = RowTag::field);
// Errc::overflow, and Errc::invalid if the field's value is no number.
Result<Mutation> add(Replica& replica, KeyView name, BytesView field, const Amount& amount, const Dot& dot,
                     Hlc hlc, RowTag tag = RowTag::field);

// -- The TTLs of a hash's fields

struct FieldLife {
  bool present = false;
  bool has_ttl = false;  // Any value of the field has a TTL, even if a concurrent write makes the field last.
  uint64_t until_ms = kNever;
};
Result<std::vector<FieldLife>> lives(Replica& replica, KeyView name,
                                     const std::vector<BytesView>& field_names);
// Implements HEXPIRE, or HPERSIST if `until_ms` is kNever. A past time removes the fields. Requires: the
// names are distinct.
Result<Mutation> expire(Replica& replica, KeyView name, const std::vector<BytesView>& field_names,
                        uint64_t until_ms, const Dot& dot, Hlc hlc);

}  // namespace maps

}  // namespace atolldb::crdt
