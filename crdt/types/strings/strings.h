#pragma once
// Strings. The siblings of a key's value lie in one row. Together with the totals of the key's counter, they
// form a register (crdt/types/registers/register.h), so reads of a string include the increments.
//
// Every function returns Errc::too_large for a key or value that exceeds its limit. A mutator changes
// nothing; it returns the update under the fresh `dot`.

#include "crdt/types/registers/register.h"

namespace atolldb::crdt::strings {

extern const ValueType& kType;
extern const PieceType& kPieces;

// If the winning sibling is a HyperLogLog, the key's value is the union of all siblings that are HyperLogLogs
// (docs/internals/replication.md, rule 53). These siblings are no conflict.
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
// Passes the stored value to `visit` without copying it. If this returns false, the key is not just one
// string without a TTL: the caller must discard what `visit` has computed, and use read().
bool view_plain(const Replica& replica, KeyView name, const std::function<void(BytesView)>& visit);
// Errc::wrong_type.
Result<Siblings> siblings(Replica& replica, KeyView name);

// Replaces everything that the key holds, of any type.
Result<Mutation> set(Replica& replica, KeyView name, BytesView value, const Dot& dot, Hlc hlc);
// Replaces the siblings and increments that `named` lists, and keeps everything else (rule 3).
Result<Mutation> set_with_context(Replica& replica, KeyView name, BytesView value, const NamedContext& named,
                                  const Dot& dot, Hlc hlc);

}  // namespace atolldb::crdt::strings
