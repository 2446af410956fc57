#pragma once
// Decides which values a resolution of a conflict replaces: those that its user has seen, and no others. HTTP
// and the command line share this rule. Contexts are those of Op::siblings and of ConflictEntry.

#include "region/request/request_conflict.h"

namespace atolldb::region {

// Flags in Request::amount of Op::set_context and Op::restore, for a user who has sent no context. The
// coordinator journals each replaced value that has arrived since somebody may first have read the conflict,
// unless the new value carries it on.
inline constexpr int64_t kJournalLaterValues = 1;
// The user may have read the conflict in another region, so the winning value counts as a later value too.
inline constexpr int64_t kJournalWinner = 2;
// For Op::set_context: the field is a member of a sorted set, or the position of a list's item, even if the
// key has been deleted meanwhile.
inline constexpr int64_t kOfSortedSet = 4, kOfList = 8;
constexpr int64_t flag_of(crdt::Type type) {
  return type == crdt::Type::zset ? kOfSortedSet : type == crdt::Type::list ? kOfList : 0;
}

// How much of what a read shows now is part of the resolution's value.
enum class Kept : uint8_t { nothing, sibling, sibling_and_increments };

// What a resolution keeps if it writes the shown value again. `winner` is the shown sibling, or "0", and
// `added` is the sum of the increments.
Kept kept_by_shown(const Bytes& winner, const std::optional<Bytes>& added = std::nullopt);

struct Resolution {
  Bytes context;              // for Op::set_context
  bool replaces_all = false;  // no value and no increment has arrived that the user has not seen
  bool leaves_increments = false;
};

// `now` is the present context of the key or field, and `seen` the context of what the user has seen.
// Errc::invalid: `seen` is not a context of this key.
Result<Resolution> resolution(KeyView key, BytesView now, BytesView seen, Kept kept);

// The context to assume where only the conflict's id is known. It names the winning value too if there is no
// third value, and must then be written with kJournalWinner. Otherwise the context names only the conflict's
// own value.
Bytes assumed_context(const ConflictEntry& conflict, BytesView now);

// Whether the context names the value that a read shows in the conflict's place.
bool names_shown(const ConflictEntry& conflict, BytesView context);

}  // namespace atolldb::region
