#pragma once
// Which deadline counts for each value of one key, and what has expired at a time (rule 15 of
// docs/internals/data-model.md). Values have their own deadlines; timers in the key's string row give others.

#include <cstdint>
#include <optional>
#include <vector>

#include "crdt/causality/dot_set.h"
#include "crdt/rows/row.h"

namespace atolldb::crdt {

// False, except under the canary that lets the timer of a counter outlive a SET and take later increments.
bool timers_outlive_writes();

class Lifetimes {
 public:
  Lifetimes() = default;
  // `string`: the row of that name of the key.
  Lifetimes(const Row& string, uint64_t now_ms);

  const std::vector<Timer>& timers() const { return timers_; }
  bool is_in_force(const Timer& timer) const { return timer.until_ms > now_ms_; }
  // The latest deadline that timers give to elements and fields. Nothing: there are none.
  std::optional<uint64_t> of_items() const;
  // Whether every element and field has expired, without a look at them.
  bool items_are_over() const;

  // Takes out what has expired, and timers. What stays has the deadline that counts. A total that goes counts
  // as observed. `clock`: the replica's; other dots that go are noted in the row's context, for the next
  // update has seen them. True: the row is not as it was stored.
  bool strip(const RowName& name, Row& row, const DotSet& clock);
  // The latest deadline of what strip() took out; 0: nothing.
  uint64_t passed() const { return passed_; }
  void note_passed(uint64_t until_ms);

 private:
  struct Sibling {
    Dot dot;
    Hlc hlc;
    uint64_t until_ms = kNever;
  };
  uint64_t deadline_of(RowTag tag, const Live& l) const;

  uint64_t now_ms_ = 0, passed_ = 0;
  std::vector<Timer> timers_;
  std::vector<Sibling> siblings_;  // where there are timers
};

}  // namespace atolldb::crdt
