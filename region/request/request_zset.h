#pragma once
// The arguments of the operations on sorted sets (operations.def).
//
// A *score* is text, in requests and in replies (crdt/base/score.h). Members are ordered by score, and then
// by their bytes. A *range* is three arguments: its kind, its lower bound and its upper bound.
//
//   kind      bounds
//   kByRank   decimal ranks, both included; 0 is the first member, and -1 the last. With kDescending, the
//             ranks count from the highest member.
//   kByScore  a score, which is included, or "(" and a score, which is excluded
//   kByLex    "[" and an included member, "(" and an excluded member, "-" for the start, or "+" for the end.
//             As in Redis, this is meaningful only if all members have the same score.
//   kByPosition  a score, a blank and a member, which need not exist; a "(" before them excludes that member
//
// The lower bound comes first with kDescending, too. `zrange` may have two more decimal arguments: how many
// members of the range to skip, and how many to return at most, where a negative number means all.

#include <cstddef>
#include <cstdint>

#include "crdt/base/score.h"

namespace atolldb::region {

inline constexpr const char* kByRank = "rank";
inline constexpr const char* kByScore = "score";
inline constexpr const char* kByLex = "lex";
inline constexpr const char* kByPosition = "position";

// A page of `zrange` ends with so many members, or with the member that reaches so many bytes.
inline constexpr size_t kRangePageMembers = 100'000, kRangePageBytes = 8U << 20, kWholeRangeBytes = 64U << 20;

// The flag of `zrange` and `zrank`.
inline constexpr int64_t kDescending = 1;

// The flag of `zreplace` and `sreplace`: the members were computed from the key itself, so the request leaves
// the key's expired values in place.
inline constexpr int64_t kOntoSource = 1;

// The flags of `zadd_if`, with the names of ZADD's options. `zadd` takes only kCountChanged.
inline constexpr int64_t kOnlyNew = 1;        // NX
inline constexpr int64_t kOnlyExisting = 2;   // XX
inline constexpr int64_t kOnlyGreater = 4;    // GT: a new member is added nevertheless
inline constexpr int64_t kOnlyLess = 8;       // LT: likewise
inline constexpr int64_t kCountChanged = 16;  // CH: `number` also counts the members whose scores changed
inline constexpr int64_t kIncrement = 32;     // INCR

// Returns why the flags do not fit each other or the number of pairs, in the words of Redis, or nullptr.
constexpr const char* fault_in_zadd(int64_t flags, size_t pairs) {
  const auto has = [flags](int64_t all) { return (flags & all) == all; };
  if (flags < 0 || flags >= 2 * kIncrement) return "the flags of zadd_if are unknown to this node";
  if (has(kOnlyNew | kOnlyExisting)) return "XX and NX options at the same time are not compatible";
  if (has(kOnlyNew | kOnlyGreater) || has(kOnlyNew | kOnlyLess) || has(kOnlyGreater | kOnlyLess))
    return "GT, LT, and/or NX options at the same time are not compatible";
  return has(kIncrement) && pairs > 1 ? "INCR option supports a single increment-element pair" : nullptr;
}

}  // namespace atolldb::region
