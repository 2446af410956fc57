#pragma once
// A set of dots as a version vector plus exceptions: for each actor a contiguous prefix 1..base and the
// intervals above it. One type for what the field calls clock (all dots a replica has processed), context
// (what an update had seen) and the acknowledgements of streams. DVVs after Almeida et al., DAIS 2014, and
// DottedDB (Gonçalves et al., SRDS 2017).
//
// An entry may also stand for all possible dots of a *range* of one node's actors. A range that begins with
// the node's first possible actor is a *floor* (floors.h). All operations are exact for ranges: what is left
// of a floor without some dots consists of shorter ranges and ordinary entries.
//
// Invariants: entries are sorted by actor, disjoint and never empty; intervals are sorted, disjoint, not
// adjacent, and above base + 1. The base of a range is kDotCounterMax. Joining a floor always yields that
// floor, but filling the last gap between two ranges may leave them apart.

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/result.h"
#include "crdt/base/small_vector.h"

namespace atolldb::crdt {

// Selects the encoding on the network and on disk. Packed sets have half the bytes (packed_dots.h), and older
// versions cannot read them (region/core/formats/forms.h).
enum class DotForm : uint8_t { plain, packed };

// The position of an actor among all possible actors of its node.
constexpr uint64_t rank_of(const Actor& actor) { return uint64_t{actor.start} << 32 | actor.random; }
constexpr Actor actor_of_rank(NodeNumber node, uint64_t rank) {
  return {node, static_cast<uint32_t>(rank >> 32), static_cast<uint32_t>(rank)};
}

class DotSet {
 public:
  struct Interval {
    uint64_t first = 0, last = 0;
    friend bool operator==(const Interval&, const Interval&) = default;
  };
  // The sets of one update or one acknowledgement have one actor and one interval, and allocate nothing.
  using Intervals = SmallVector<Interval, 1>;
  struct Entry {
    Actor actor;
    uint64_t base = 0;  // The set contains the counters 1..base.
    Intervals above;
    uint64_t width = 0;  // If not 0, the entry is a range that also covers this many actors before `actor`.
    Actor first_actor() const { return actor_of_rank(actor.node, rank_of(actor) - width); }
    bool is_floor() const { return width != 0 && width == rank_of(actor); }
    uint64_t last() const { return above.empty() ? base : above.back().last; }
    friend bool operator==(const Entry&, const Entry&) = default;
  };
  using Entries = SmallVector<Entry, 1>;

  bool empty() const { return entries_.empty(); }
  bool contains(const Dot& dot) const;
  bool covers(const DotSet& other) const;  // other is a subset
  bool intersects(const DotSet& other) const;
  void insert(const Dot& dot);
  void insert(const Actor& actor, uint64_t first, uint64_t last);
  // Decoders use this. The entry must satisfy the invariants, and sort after all existing entries.
  void append(Entry&& entry) { entries_.push_back(std::move(entry)); }
  void reserve(size_t actors) { entries_.reserve(actors); }
  void erase(const Dot& dot);
  void join(const DotSet& other);
  void subtract(const DotSet& other);
  void intersect(const DotSet& other);
  uint64_t last_of(const Actor& actor) const;   // the highest counter of an actor; 0: none
  const Entry* find(const Actor& actor) const;  // the actor's entry, or the range that contains the actor
  // size() and each() leave out the endless runs of counters that floors and their remainders consist of.
  uint64_t size() const;  // the number of dots, saturating on overflow
  bool is_one_dot() const;
  const Entries& entries() const { return entries_; }
  // Visits the dots in order, until the visitor returns false.
  void each(const std::function<bool(const Dot&)>& visit) const;
  void clear() { entries_.clear(); }
  friend bool operator==(const DotSet&, const DotSet&) = default;

 private:
  bool has_ranges() const;
  void join_by_merging(const DotSet& other);

  Entries entries_;
};

DotSet join(DotSet a, const DotSet& b);
DotSet minus(DotSet a, const DotSet& b);

// Appends the canonical encoding, in which equal sets have equal bytes (docs/internals/formats/row.md).
void encode(const DotSet& set, Bytes& out);

}  // namespace atolldb::crdt
