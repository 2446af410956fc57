#pragma once
// The updates that a replica must have before it takes a given update. An update names some of them itself
// (rule 13 of docs/internals/replication.md), and crdt::Replica::ready() tests for those. The message that
// carries the update names the others (rule 48). An *arrival* is an update that another region has made.

#include <algorithm>
#include <optional>
#include <span>

#include "crdt/deltas/delta.h"
#include "region/core/replica/partition.h"

namespace atolldb::region {

// Returns whether `test` holds for any update that `delta` has to follow.
template <typename Test>
bool any_predecessor(const crdt::Delta& delta, const Test& test) {
  bool found = false;
  if (!delta.after.empty()) delta.after.each([&](const Dot& dot) { return !(found = test(dot)); });
  return found || delta.any_part([&](const crdt::Part& part) {
    return (part.after_add > 0 && test(Dot{crdt::actor_of(part.name), part.after_add})) ||
           std::ranges::any_of(part.after, test);
  });
}

// Computes the field `before` for a series of messages that are taken from the backlog in its order.
class EarlierArrivals {
 public:
  // The receiver has all entries before the sequence number `first`.
  EarlierArrivals(const Backlog& backlog, crdt::DotSet uncommitted, uint64_t first);
  // Returns the uncommitted arrivals that a sync has brought, or that the backlog lists up to `last`.
  const crdt::DotSet& up_to(uint64_t last);

 private:
  const Backlog& backlog_;
  crdt::DotSet earlier_, later_;
  uint64_t next_;
};

// Decides which entries of a message its receiver has to skip. Once an arrival of `before` is missing, those
// are all further arrivals of `before`, and all pending writes, which may have read the missing arrival.
class ArrivalGate {
 public:
  ArrivalGate(const Partition& partition, const storage::Store& store, const crdt::DotSet& before,
              std::span<const Entry> entries)
      : partition_(partition), store_(store), before_(before) {
    if (!before.empty()) find_missing(entries);
  }
  // Returns the missing arrival for which the entry has to be skipped, or nothing.
  std::optional<Dot> bars(const Entry& entry) const {
    return missing_ && must_follow(entry) ? missing_ : std::nullopt;
  }
  void note_refused(const Entry& entry);

 private:
  void find_missing(std::span<const Entry> entries);
  bool must_follow(const Entry& entry) const;
  std::optional<Dot> dot_if_awaited(const Entry& entry) const;

  const Partition& partition_;
  const storage::Store& store_;
  const crdt::DotSet& before_;
  std::optional<Dot> missing_;
};

}  // namespace atolldb::region
