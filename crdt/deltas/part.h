#pragma once
// A part of a delta: what one update does to one row (rule 1 of docs/internals/data-model.md). What was seen
// and is not live in the part is void in the row.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/causality/dot_set.h"
#include "crdt/rows/row.h"
#include "crdt/rows/row_key.h"

namespace atolldb::crdt {

// Says why an update has to leave a new fence. A delete takes precedence.
enum class FenceCause : uint8_t { none, replacement, deletion };

struct Part {
  static constexpr uint32_t kNoContext = UINT32_MAX;

  RowName name;
  // What the coordinator had seen of the row: its clock, which all parts of a plain write share, and what
  // this row alone adds to it (kept context, and live dots that the clock does not cover).
  uint32_t context = kNoContext;  // index into the delta's contexts
  DotSet extra;
  std::vector<Live> live;            // what it adds, and what it names as left standing; sorted by dot
  Bytes subject;                     // as in Row
  std::optional<Baseline> baseline;  // of a total
  uint64_t after_add = 0;  // of a total: counter of the same actor's add before it; 0: none that still counts
  Baselines baselines;     // of an item
  std::vector<Dot> after;  // of an item: its actors' adds before these, where they still count; sorted
  std::vector<Timer> timers;       // of a string; those that it leaves standing are named in `live`
  std::vector<Fence> fences = {};  // of a string: all fences that its coordinator keeps; sorted by dot
  FenceCause leaves_fence = FenceCause::none;  // of a string; never encoded (key_fencing.h)
  KeyFences key_fences = {};                   // of the fence row: the fences of the key and of its range

  bool adds_timer() const { return !std::ranges::all_of(timers, &Timer::is_closed); }
  bool closes_timer() const {
    return std::ranges::any_of(timers, &Timer::is_closed) ||
           std::ranges::any_of(live, &Live::is_closed_timer);
  }
  std::optional<Baseline> baseline_of(const Actor& actor) const {
    return baseline ? baseline : crdt::baseline_of(baselines, actor);
  }
  void raise_baseline(const Actor& actor, const Baseline& observed) {
    if (is_item(name.tag))
      join_baseline(baselines, actor, observed);
    else
      baseline = later(baseline, observed);
  }
  friend bool operator==(const Part&, const Part&) = default;
};

// Makes the part keep a dot of its row, unless the part names that dot already.
void let_stand(Part& part, const Dot& dot);
// Gives `dot` to the part's values that have provisional dots, which are those from `first` on.
void give_values_final_dot(Part& part, const Dot& first, const Dot& dot);
// Sorts parts into row order, which a delta requires.
void sort_parts(std::vector<Part>& parts);

}  // namespace atolldb::crdt
