#pragma once
// Strings. The siblings of a key's value lie in one row. Together with the totals of the key's counter, they
// form a register (crdt/types/registers/register.h), so reads of a string include the increments.
//
// Every function returns Errc::too_large for a key or value that exceeds its limit. A mutator changes
// nothing; it returns the update under the fresh `dot`.

#include <algorithm>

#include "crdt/types/registers/register.h"

namespace atolldb::crdt {
class ExtentWriter;
}

namespace atolldb::crdt::strings {

extern const ValueType& kType;
extern const PieceType& kPieces;
extern const CollectionType& kExtentType;
extern const PieceType& kExtentPieces;

// Returns whether any sibling is a string in extents (crdt/rows/extent_ids.h).
inline bool has_heads(const KeyState& key) { return std::ranges::any_of(key.string().live, &Live::is_head); }
// Returns whether a write that reaches up to `end` converts this value. A HyperLogLog stays whole as long as
// it fits.
bool needs_extents(BytesView value, uint64_t end);
// Makes the key's writer convert the value, unless the value is in extents. Errc::wrong_type, Errc::overflow.
Status open_in_extents(const KeyState& key, ExtentWriter& writer);
// Returns the value as read() does, or an empty string for an absent key. Errc::wrong_type.
Result<Bytes> take_value(KeyState& key);

// Whether `l` is another sibling with the winner's bytes. Their TTLs may differ. Strings in extents are not
// compared, because that would read all their rows. A copy of a counter repeats nothing.
bool repeats_winner(const Register& shown, const Live& l);
// If the winning sibling is a HyperLogLog, the key's value is the union of all siblings that are HyperLogLogs
// (docs/internals/replication.md, rule 53). These siblings are no conflict, and neither are the heads of the
// winner's family, or the siblings that repeat the winner.
bool is_shown(const Register& shown, const Live& l);
// Replaces those siblings by the winner, which gets their union as its value.
void unite_sketches(Row& row);

// What a plain read shows.
struct Shown {
  Type type = Type::none;
  Bytes value;  // of a string; a sum is in decimal
  // The number of siblings, totals and collections behind what is shown. Conflicts inside a collection do not
  // count.
  uint32_t hidden = 0;
  uint64_t until_ms = kNever;  // of a string
};
// Of a collection, this returns only the type. Errc::overflow if the sum exceeds 64 bits. The value
// may take over the buffer of `memory`, which saves an allocation.
Result<Shown> read(Replica& replica, KeyView name, Bytes* memory = nullptr);
// Errc::wrong_type.
Result<Siblings> siblings(Replica& replica, KeyView name);

// Replaces everything that the key holds, of any type.
Result<Mutation> set(Replica& replica, KeyView name, BytesView value, const Dot& dot, Hlc hlc);
// Replaces the siblings and increments that `named` lists, and keeps everything else (rule 3).
Result<Mutation> set_with_context(Replica& replica, KeyView name, BytesView value, const NamedContext& named,
                                  const Dot& dot, Hlc hlc);

}  // namespace atolldb::crdt::strings
