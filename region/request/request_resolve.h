#pragma once
// Decides which values a resolution of a conflict replaces: those that its user has seen, and no others. HTTP
// and the command line share this rule. Contexts are those of Op::siblings and of ConflictEntry.

#include "region/request/arguments.h"
#include "region/request/request_conflict.h"

namespace atolldb::region {

// Tells Op::set_context which type of collection its field belongs to.
inline void set_type_of_field(Request& write, crdt::Type type) {
  arg::OfSortedSet::set(write, type == crdt::Type::zset);
  arg::OfList::set(write, type == crdt::Type::list);
}

// Says which parts of the currently visible value the resolution's value includes.
enum class Kept : uint8_t { nothing, sibling, sibling_and_increments };

// Returns the parts that a resolution keeps if it rewrites the visible value. `winner` is the winning
// sibling, or "0", and `added` is the sum of the increments.
Kept kept_by_shown(const Bytes& winner, const std::optional<Bytes>& added = std::nullopt);

struct Resolution {
  Bytes context;              // for Op::set_context
  bool replaces_all = false;  // The user has seen every value and increment that has arrived.
  bool leaves_increments = false;
};

// `now` is the present context of the key or field, and `seen` the context of what the user has seen.
// Fails with Errc::invalid if `seen` is not a context of this key.
Result<Resolution> resolution(KeyView key, BytesView now, BytesView seen, Kept kept);

// The context to assume where only the conflict's id is known. It names the winning value too if there is no
// third value, and must then be written with JournalWinner. Otherwise the context names only the conflict's
// own value.
Bytes assumed_context(const ConflictEntry& conflict, BytesView now);

// Returns whether the context includes the winning value of the conflict's key or field.
bool names_shown(const ConflictEntry& conflict, BytesView context);

}  // namespace atolldb::region
