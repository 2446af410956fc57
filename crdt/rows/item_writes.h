#pragma once
// A bounded summary of the values that were written to one large collection. With the summary, a replica can
// tell in constant time that a passed timer has ended the whole collection (docs/internals/data-model.md,
// Keys that expire).
//
// Invariant: while the summary is complete, a bound covers each value that add() was given. The summary may
// also describe values that have been removed since.

#include <cstdint>
#include <vector>

#include "crdt/rows/row.h"

namespace atolldb::crdt {

struct ItemWrites {
  static constexpr size_t kBoundsMax = 256;

  // A bound covers the values of its actor that have neither a higher counter nor a later own expiry time.
  struct Bound {
    Dot dot;
    uint64_t until_ms = kNever;

    bool is_seen_by(const TimerScope& scope) const;
  };

  std::vector<Bound> bounds;
  uint64_t renewed_ms = 0;  // the latest Live::renewed_ms
  bool is_complete = true;  // false if there were too many actors

  void add(const Live& l);
  void add(const Row& row);
  // Whether there may be a value that the timer's writer had not seen, and whose life the timer shortens.
  bool may_outlive(const Timer& timer) const;
};

}  // namespace atolldb::crdt
