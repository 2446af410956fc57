#pragma once
// Sorted sets. A sorted set is a map (crdt/types/maps) from members to scores: the latest score wins unless
// ZADD GT or LT has written a higher or lower one, the increments of all actors add up, and a write survives
// a concurrent removal. Each replica orders the members with an index of its own (ranking.h).
//
// Every function returns Errc::too_large for a key that exceeds its limit, and mutators also for a member.
// Every function returns Errc::wrong_type if the key has another type. A mutator changes nothing; it returns
// the update under the fresh `dot`. No score that is passed in is NaN.

#include <optional>
#include <vector>

#include "crdt/base/prng.h"
#include "crdt/types/zsets/ranking.h"

namespace atolldb::crdt::zsets {

inline constexpr RowTag kTag = RowTag::scored;

extern const CollectionType& kType;
extern const PieceType& kPieces;

// -- Reading

// Returns the score of each member, or nothing for a member that is absent.
Result<std::vector<std::optional<double>>> scores(Replica& replica, KeyView name,
                                                  const std::vector<BytesView>& members);
Result<uint64_t> count(Replica& replica, KeyView name, const Range& range);

struct Ranked {
  uint64_t rank = 0;
  double score = 0;
};
Result<std::optional<Ranked>> rank(Replica& replica, KeyView name, BytesView member, bool descending);

struct PageLimits {
  uint64_t members = UINT64_MAX;
  size_t bytes = SIZE_MAX;  // A page ends with the member that reaches this size.
};
struct Page {
  std::vector<Member> members;
  Bytes next;  // the position at which the next page begins; empty after the last page
};
struct Selection {
  Range range;
  uint64_t offset = 0, count = UINT64_MAX;  // of the range's members, in its direction
};
// Returns the first page if `after` is empty. Errc::invalid if `after` is no position.
Result<Page> select(Replica& replica, KeyView name, const Selection& selection, BytesView after,
                    const PageLimits& limits);
// Like maps::fields(), whose order does not depend on scores.
Result<Page> scan(Replica& replica, KeyView name, BytesView after, const PageLimits& limits);
// Returns up to `wanted` distinct members in random order. Errc::too_large if they exceed the limits.
Result<std::vector<Member>> sample(Replica& replica, KeyView name, uint64_t wanted, Prng& random,
                                   const PageLimits& limits);

// -- Writing

// Which members a write changes. The comparisons do not apply to new members.
struct Conditions {
  bool only_new = false, only_existing = false, only_greater = false, only_less = false;

  bool any() const { return only_new || only_existing || only_greater || only_less; }
  bool allow(const std::optional<double>& before, double after) const;
};

// Sets the bound of all scores that the update writes.
void give_bound(Delta& delta, ScoreBound bound);

struct Scored {
  BytesView member;
  double score = 0;
};
// Takes the pairs one after the other. Mutation::count is the number of new members, and with `count_changed`
// also includes the changed scores.
Result<Mutation> set(Replica& replica, KeyView name, const std::vector<Scored>& pairs,
                     const Conditions& conditions, bool count_changed, const Dot& dot, Hlc hlc);
// If the conditions hold, Mutation::found is true, and Mutation::value is the text of the new score.
// Errc::invalid if the score would be NaN, and other errors as increment() says.
Result<Mutation> add(Replica& replica, KeyView name, const Scored& amount, const Conditions& conditions,
                     const Dot& dot, Hlc hlc);
Result<Mutation> remove(Replica& replica, KeyView name, const std::vector<BytesView>& members, const Dot& dot,
                        Hlc hlc);
// Replaces whatever the key holds, of any type.
Result<Mutation> replace(Replica& replica, KeyView name, const std::vector<Scored>& pairs, const Dot& dot,
                         Hlc hlc);

}  // namespace atolldb::crdt::zsets
