#include "crdt/replica/extent_overlay.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/extent_layers.h"

namespace atolldb::crdt {
namespace {

bool write_the_same(const Patch& a, const Patch& b) {
  const bool are_plain =
      a.kind == Patch::Kind::range || (a.kind == Patch::Kind::increment && canary("equal_increments_agree"));
  return are_plain && a.kind == b.kind && a.has_range_of(b) && a.digest == b.digest;
}

// Requires: the writes overlap.
bool displaces(const Patch& winner, const Patch& loser) {
  return loser.order() < winner.order() && !write_the_same(winner, loser) && !winner.has_seen(loser);
}

PatchVisitor keep_first(std::optional<Patch>& found) {
  return [&found](Patch&& patch) {
    found = std::move(patch);
    return false;
  };
}

}  // namespace

bool has_surviving_bits(const KeyRows& key, uint64_t layer) {
  const DotSet deleted = deleted_in_layer(key, layer);
  const auto is_deleted = [&deleted](Patch&& patch) { return deleted.contains(patch.dot); };
  return !canary("bits_die_with_root") &&
         !scan_patches(key, layer, kFirstPatchSlot, kLastSetBitSlot, is_deleted, 1);
}

// -- Runs

uint64_t Overlay::Run::cut() const {
  return cuts.empty() ? UINT64_MAX : std::ranges::min_element(cuts, {}, &Patch::from)->from;
}

Part Overlay::Run::new_cut(const Dot& dot) const {
  Patch wider{.kind = Patch::Kind::cut, .from = std::min(shown, cut()), .to = end, .run = number, .dot = dot};
  wider.digest = raw(winner);
  wider.row = wider.row_in(layer);
  for (const Patch& earlier : cuts) wider.to = std::max(wider.to, earlier.to);
  Part part = wider.addition();
  for (const Patch& earlier : cuts) part.extra.insert(earlier.dot);
  return part;
}

Overlay::Overlay(const KeyRows& key, const std::vector<uint64_t>& layers,
                 const std::vector<uint64_t>& rootless, uint64_t base_end, uint64_t base_tail)
    : key_(&key), base_end_(base_end) {
  for (const uint64_t layer : layers) survey(layer, kLastPatchSlot);
  for (const uint64_t layer : rootless) {
    deleted_[layer] = deleted_in_layer(key, layer);
    survey(layer, kLastSetBitSlot);
  }
  std::ranges::sort(areas_, {}, [](const Area& area) { return std::pair(area.layer, area.slot(0)); });
  std::ranges::sort(runs_, {}, [](const Run& run) { return std::pair(run.start, run.first.order()); });
  for (size_t i = 0; i < runs_.size(); ++i) index_of_run_[runs_[i].number] = i;
  decide_forks(base_tail);
  for (Run& run : runs_)
    if (run.start < run.shown && check_support(run)) yield_to_ranges(run);
}

// The search goes backwards, and jumps over each area and run after it has found the last row.
void Overlay::survey(uint64_t layer, uint64_t last_slot) {
  while (last_slot >= kFirstPatchSlot) {
    std::optional<Patch> last;
    scan_patches(*key_, layer, last_slot, kFirstPatchSlot, keep_first(last), 1);
    if (!last) return;
    const uint64_t slot = slot_in(last->row.id);
    if (slot >= kFirstRunSlot) {
      last_slot = cut_slot(last->run) - 1;
      add_run(layer, std::move(*last));
      continue;
    }
    const Area area{layer, shape_in(slot), region_in(slot), last->first};
    if (area.shape < Patch::kWidthOfShape.size()) areas_.push_back(area);
    last_slot = area.slot(0) - 1;
  }
}

// Each append of a run names the previous one as `after`, so the stored appends have no gap.
void Overlay::add_run(uint64_t layer, Patch&& last) {
  Run run{.layer = layer, .number = last.run};
  run.last = std::move(last);
  const auto take = [&run](Patch&& patch) {
    const bool is_cut = !patch.is_append();
    (is_cut ? run.cuts.emplace_back() : run.first) = std::move(patch);
    return is_cut;
  };
  if (!scan_patches(*key_, layer, cut_slot(run.number), slot_in(run.last.row.id), take, 1)) {
    run.start = run.first.from;
    run.end = std::max(run.start, run.last.to);
    run.shown = std::clamp(run.cut(), run.start, run.end);
  }
  if (!run.cuts.empty()) run.winner = static_cast<NodeNumber>(run.cuts.front().digest);
  runs_.push_back(std::move(run));
}

const Overlay::Run* Overlay::find_run(uint32_t number) const {
  const auto at = index_of_run_.find(number);
  return at != index_of_run_.end() ? &runs_[at->second] : nullptr;
}

// An append that is neither stored nor cut has been folded, or has not arrived.
bool Overlay::is_supported(const Patch& patch) const {
  if (patch.parent == 0 || deleted_.contains(layer_in(patch.row.id)) || canary("run_loses_alone"))
    return true;
  const Run* parent = find_run(patch.parent);
  if (parent != nullptr && patch.need > parent->cut()) return false;
  const bool is_stored = parent != nullptr && parent->start < std::min(patch.need, parent->end);
  return patch.need <= (is_stored ? parent->shown : base_end_);
}

// Hides the run and returns false, unless the bytes before the run count.
bool Overlay::check_support(Run& run) const {
  if (is_supported(run.first)) return true;
  const Run* parent = find_run(run.first.parent);
  run.is_waiting =
      parent == nullptr || (parent->cuts.empty() && (parent->is_waiting || parent->shown == parent->end));
  run.shown = run.start;
  if (parent != nullptr) run.winner = parent->winner;
  return false;
}

// The first appends behind a fork decide, so two regions agree even while both keep appending.
void Overlay::decide_forks(uint64_t base_tail) {
  Run* leader = nullptr;
  for (Run& run : runs_) {
    if (run.start < base_tail) run.shown = run.start;
    if (run.shown == run.start || !check_support(run)) continue;
    std::optional<Patch> rival;
    if (leader != nullptr && leader->shown > run.start)
      visit_appends(*leader, run.start, run.start + 1, keep_first(rival));
    if (rival && (rival->order() > run.first.order()) != canary("earlier_append_wins")) {
      run.shown = run.start;
      run.winner = rival->dot.actor.node;
      continue;
    }
    if (rival && leader != nullptr) {
      leader->shown = rival->from;
      leader->winner = run.first.dot.actor.node;
    }
    leader = &run;
  }
}

// A range that displaces an append also displaces the appends of that run which the range has not seen.
void Overlay::yield_to_ranges(Run& run) {
  const auto yield = [&](Patch&& range) {
    const auto stays = [&range](Patch&& append) { return !displaces(range, append); };
    if (!is_supported(range) || visit_appends(run, range.first, range.end(), stays)) return true;
    visit_run(run, run.start, [&](Patch&& append) {
      if (append.from < run.shown && !range.has_seen(append)) {
        run.shown = append.from;
        run.winner = range.writer().actor.node;
      }
      return append.to < run.shown;
    });
    return run.start < run.shown;
  };
  for (const Area& area : areas_)
    if (area.region != run.first.region) visit_area(area, run.start, run.end, std::cref(yield));
}

// -- Finding patches

bool Overlay::scan(const Area& area, uint64_t first, uint64_t last, const PatchVisitor& visit,
                   size_t at_once) const {
  const auto deleted = deleted_.find(area.layer);
  const auto visit_undeleted = [&](Patch&& patch) {
    return (deleted != deleted_.end() && deleted->second.contains(patch.dot)) || visit(std::move(patch));
  };
  return scan_patches(*key_, area.layer, first, last, std::cref(visit_undeleted), at_once);
}

bool Overlay::visit_area(const Area& area, uint64_t from, uint64_t to, const PatchVisitor& visit) const {
  constexpr size_t kPatchesOfRound = 16;
  const uint64_t lowest = from - std::min(from % kExtentBits, Patch::kWidthOfShape.at(area.shape) - 1);
  if (from >= to || lowest > area.last_bit || area.is_of(Patch::Kind::growth)) return true;
  const auto visit_overlapping = [&](Patch&& patch) {
    return patch.end() <= from || visit(std::move(patch));
  };
  return scan(area, area.slot(lowest), area.slot(to) - 1, std::cref(visit_overlapping), kPatchesOfRound);
}

bool Overlay::visit_appends(const Run& run, uint64_t from, uint64_t to, const PatchVisitor& visit) const {
  if (std::max(from, run.start) >= std::min(to, run.end)) return true;
  bool goes_on = true;
  const auto visit_overlapping = [&](Patch&& append) {
    const bool is_lowest = append.first <= from;
    return append.end() > from && (goes_on = visit(std::move(append))) && !is_lowest;
  };
  scan_patches(*key_, run.layer, append_slot(run.number, std::min(to, run.end) - 1),
               append_slot(run.number, 0), std::cref(visit_overlapping), 1);
  return goes_on;
}

bool Overlay::visit_ranges_between(uint64_t from, uint64_t to, const PatchVisitor& visit) const {
  return std::ranges::all_of(areas_, [&](const Area& area) { return visit_area(area, from, to, visit); });
}

bool Overlay::visit_between(uint64_t from, uint64_t to, const PatchVisitor& visit) const {
  return visit_ranges_between(from, to, visit) &&
         std::ranges::all_of(runs_, [&](const Run& run) { return visit_appends(run, from, to, visit); });
}

bool Overlay::visit_ranges_from(const RowId& first, const PatchVisitor& visit) const {
  return std::ranges::all_of(areas_, [&](const Area& area) {
    const uint64_t low = std::max(area.slot(0), area.layer == layer_in(first) ? slot_in(first) : 0);
    const uint64_t high = area.slot(area.last_bit + 1) - 1;
    return area.layer < layer_in(first) || low > high || scan(area, low, high, visit, 4);
  });
}

bool Overlay::visit_run(const Run& run, uint64_t from, const PatchVisitor& visit) const {
  return from >= run.end || scan_patches(*key_, run.layer, append_slot(run.number, from),
                                         append_slot(run.number, run.end), visit);
}

// Visits the patches of other regions that can conflict with the write. Two bits never conflict.
bool Overlay::visit_foreign(const Patch& patch, const PatchVisitor& visit) const {
  const auto of_area = [&](const Area& area) {
    return area.region == patch.region || (patch.is_bit() && area.has_bits()) ||
           visit_area(area, patch.from, patch.to, visit);
  };
  const auto of_run = [&](const Run& run) {
    return run.first.region == patch.region || visit_appends(run, patch.from, patch.to, visit);
  };
  return std::ranges::all_of(areas_, of_area) && std::ranges::all_of(runs_, of_run);
}

uint64_t Overlay::next_slot(uint64_t slot) const {
  const uint64_t from = 8 * offset_of_slot(slot);
  uint64_t next = 8 * offset_of_slot(kLastSlot + 1);
  for (const Run& run : runs_)
    if (std::max(run.start, from) < run.shown) next = std::min(next, std::max(run.start, from));
  for (const Area& area : areas_) {
    if (next < from + kExtentBits || area.last_bit < from) continue;
    std::optional<Patch> found;
    scan(area, area.slot(from), area.slot(next) - 1, keep_first(found), 1);
    if (found) next = found->first;
  }
  return slot_at(next / 8);
}

// -- Fates

std::vector<Patch> Overlay::equal_starts(const Patch& patch) const {
  std::vector<Patch> starts;
  if (patch.role == Patch::Role::start && !canary("equal_start_displaces"))
    visit_ranges_between(patch.from, patch.from + 1, [&](Patch&& other) {
      if (other.is_same_start_as(patch)) starts.push_back(std::move(other));
      return true;
    });
  return starts;
}

// The earliest of equal starts stands for all of them.
bool Overlay::repeats_start(const Patch& patch) const {
  return std::ranges::any_of(equal_starts(patch), [&](const Patch& other) {
    return other.order() < patch.order() && fate(other) == Fate::shown;
  });
}

// A loser is moot if its own side has overwritten it without knowing the winner.
Fate Overlay::fate_among_rivals(const Patch& patch) const {
  if (repeats_start(patch)) return Fate::moot;
  const std::vector<Patch> starts = equal_starts(patch);
  const auto shares_start = [&](const Patch& other) {
    const auto is_seen = [&](const Patch& start) {
      return patch.order() < start.order() && other.has_seen(start);
    };
    return patch.role == Patch::Role::start ? std::ranges::any_of(starts, is_seen) : repeats_start(other);
  };
  std::optional<Patch> winner;
  const auto find_winner = [&](Patch&& other) {
    if (displaces(other, patch) && (other.is_append() ? fate(other) == Fate::shown : is_supported(other)) &&
        !shares_start(other))
      winner = std::move(other);
    return !winner;
  };
  if (!canary("loser_shows_in_part")) visit_foreign(patch, std::cref(find_winner));
  if (!winner && patch.kind != Patch::Kind::clear_bit) return Fate::shown;
  if (patch.is_copy()) return winner ? Fate::moot : Fate::shown;
  const auto leaves_it = [&](Patch&& other) {
    if (other.kind == Patch::Kind::set_bit && patch.kind == Patch::Kind::clear_bit &&
        other.is_concurrent_with(patch))
      return canary("clear_beats_set");
    return !winner || other.is_copy() || other.to < patch.to || !other.has_seen(patch) ||
           !other.is_concurrent_with(*winner);
  };
  if (!visit_ranges_between(patch.from, patch.from + 1, std::cref(leaves_it))) return Fate::moot;
  return winner ? Fate::lost : Fate::shown;
}

Fate Overlay::fate(const Patch& patch) const {
  if (patch.kind == Patch::Kind::growth) return Fate::shown;
  if (patch.is_append()) {
    const Run* run = find_run(patch.run);
    return run != nullptr && patch.to <= run->shown ? Fate::shown : Fate::lost;
  }
  if (!is_supported(patch)) return patch.is_copy() ? Fate::moot : Fate::lost;
  if (patch.to - patch.from <= kExtentBits) return fate_among_rivals(patch);
  const auto [known, is_new] = fates_of_wide_.try_emplace(patch.order());
  if (is_new) known->second = fate_among_rivals(patch);
  return known->second;
}

NodeNumber Overlay::winner_over(const Patch& lost) const {
  NodeNumber winner{};
  if (lost.is_append() || !is_supported(lost)) {
    const Run* run = find_run(lost.is_append() ? lost.run : lost.parent);
    return run != nullptr ? run->winner : winner;
  }
  visit_foreign(lost, [&](Patch&& other) {
    if (!displaces(other, lost) || !(other.is_append() ? fate(other) == Fate::shown : is_supported(other)))
      return true;
    winner = other.writer().actor.node;
    return false;
  });
  return winner;
}

void Overlay::close_lost_holes(Patch& patch) const {
  std::erase_if(patch.holes, [this](const Patch& hole) {
    return is_awaited(*key_, {}, hole.original) || fate(hole) != Fate::shown || canary("copy_covers_folded");
  });
}

bool Overlay::may_lose_ranges() const {
  const auto has_other_region = [this](uint16_t region) {
    return std::ranges::any_of(areas_, [region](const Area& area) { return area.region != region; });
  };
  const auto has_rivals = [&](const Area& area) {
    return !area.has_bits() && !area.is_of(Patch::Kind::growth) && has_other_region(area.region);
  };
  const auto takes_ranges = [&](const Run& run) {
    return run.shown < run.end || !run.cuts.empty() || has_other_region(run.first.region);
  };
  return std::ranges::any_of(areas_, has_rivals) || std::ranges::any_of(runs_, takes_ranges);
}

bool Overlay::has_unequal_rival(const Patch& patch) const {
  return !visit_foreign(patch, [&patch](Patch&& other) {
    return (other.has_range_of(patch) && !other.is_append()) || !other.is_concurrent_with(patch);
  });
}

uint64_t Overlay::end() const {
  uint64_t highest = base_end_;
  for (const Run& run : runs_)
    if (run.start < run.shown) highest = std::max(highest, run.shown);
  for (const Area& area : areas_) {
    const uint64_t width = Patch::kWidthOfShape.at(area.shape);
    const auto raise = [&](Patch&& patch) {
      if (patch.to > highest && fate(patch) == Fate::shown) highest = patch.to;
      return patch.first + width > highest;
    };
    if (area.last_bit + width > highest)
      scan(area, area.slot(area.last_bit + 1) - 1, area.slot(0), std::cref(raise), 1);
  }
  return highest;
}

std::vector<Patch> Overlay::shown_between(uint64_t from, uint64_t to) const {
  std::vector<Patch> shown;
  visit_between(from, to, [&](Patch&& patch) {
    if (fate(patch) == Fate::shown) close_lost_holes(shown.emplace_back(std::move(patch)));
    return true;
  });
  // The order of set bits among each other does not matter, and an extent can have thousands.
  if (std::ranges::count(shown, Patch::Kind::set_bit, &Patch::kind) < std::ssize(shown))
    std::ranges::sort(shown, {}, [](const Patch& patch) { return patch.order(); });
  return shown;
}

}  // namespace atolldb::crdt
