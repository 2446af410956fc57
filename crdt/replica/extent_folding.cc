#include "crdt/replica/extent_folding.h"

#include <algorithm>
#include <map>
#include <set>

#include "crdt/base/canary.h"
#include "crdt/replica/extent_base_writer.h"

namespace atolldb::crdt {
namespace {

constexpr size_t kPatchesOfFold = 500, kLostAppendsOfFold = 2'000;
// One call stops after it has skipped this many patches that cannot be folded yet.
constexpr size_t kPatchesPassedMax = 4'000;

class PatchFold {
 public:
  PatchFold(const ExtentString& string, const Collectable& allowed, Delta& delta)
      : string_(string), overlay_(string.overlay()), allowed_(allowed), delta_(delta) {}

  // Journals the appends that have lost, and adds a *cut* to each losing run. Once the winning patch is
  // folded, only the cut shows that the run has lost, which also decides the run's appends that are still in
  // flight.
  void cut_runs() {
    for (const Overlay::Run& run : overlay_.runs())
      if (run.shown < std::min({run.end, run.cut(), undecided_from_}) && !has_stable_winners(run))
        undecided_from_ = run.shown;
    for (const Overlay::Run& run : overlay_.runs()) {
      if (run.start == run.end) remove_cut(run);
      if (run.shown >= undecided_from_) continue;
      if (run.shown == run.end || (run.is_waiting && !is_stable(run.first.dot))) continue;
      const auto take_lost = [this](Patch&& append) {
        if (lost_appends_ >= kLostAppendsOfFold && append.first == append.from) return false;
        ++lost_appends_;
        delta_.parts.push_back(append.removal());
        lost_.add(overlay_, std::move(append));
        return true;
      };
      const size_t before = lost_appends_;
      if (is_stable(run.last.dot)) overlay_.visit_run(run, run.shown, take_lost);
      if ((lost_appends_ > before || run.shown < run.cut()) && !canary("fold_leaves_no_cut"))
        delta_.parts.push_back(run.new_cut(delta_.dot()));
    }
  }

  void take_appends() {
    bool goes_on = true;
    for (const Overlay::Run& run : overlay_.runs())
      if (goes_on)
        overlay_.visit_run(run, run.start, [&](Patch&& append) {
          return append.to <= run.shown && (goes_on = take(append));
        });
  }

  // Takes the patches other than appends, from the cursor on. Returns true if it has stopped early, and then
  // stores the next row in the cursor.
  bool take_ranges() {
    const RowId first = allowed_.cursor != nullptr ? std::exchange(*allowed_.cursor, {}) : RowId();
    return !overlay_.visit_ranges_from(first, [this](Patch&& patch) {
      const bool pauses = allowed_.cursor != nullptr && passed_ >= kPatchesPassedMax && patch.row.id != last_;
      if (!pauses && (take(patch) || !is_full())) {
        last_ = patch.row.id;
        return true;
      }
      if (allowed_.cursor != nullptr) *allowed_.cursor = patch.row.id;
      return false;
    });
  }

  void write(const KeyState& key) {
    std::ranges::sort(shown_, {}, [](const Patch& patch) { return patch.order(); });
    const ExtentBase& base = string_.base();
    BaseWriter extents(key, base, base.layers().front(), std::max(base.stamp(), stamp_), key.deadline(),
                       BaseWriter::Purpose::fold, delta_);
    for (const Patch& patch : shown_) extents.grow(bytes_for_bits(patch.to));
    for (const Patch& patch : shown_) {
      // A bit begins no line, so it merges with the bits that a restore adds concurrently.
      if (patch.is_bit()) extents.set_bit(patch.from, patch.kind == Patch::Kind::set_bit);
      if (patch.is_bit() || patch.kind == Patch::Kind::growth) continue;
      Bytes bytes = extents.read(patch.first / 8, patch.bytes.size());
      patch.apply(patch.first / 8, bytes);
      extents.write(patch.first / 8, bytes);
    }
    extents.finish();
    lost_.journal(delta_, key.deadline());
    // Heads keep naming a marked layer, so its bits show in the regions that still lack this fold.
    for (const uint64_t layer : string_.rootless_layers())
      if (has_surviving_bits(key, layer))
        renew_mark(key, layer, allowed_.stable, delta_, LayerMark::kDrained);
    // A concurrent delete cannot remove the extents that this fold writes. The renewed marks ensure that
    // those extents are collected later.
    for (const uint64_t layer : base.layers()) renew_mark(key, layer, allowed_.stable, delta_);
  }

  bool is_stable(const Dot& dot) const {
    return allowed_.stable.contains(dot) || canary("fold_before_stable");
  }

 private:
  bool has_stable_writes(const Patch& patch) const {
    const auto has_stable_writer = [this](const Patch& one) { return is_stable(one.writer()); };
    return is_stable(patch.dot) && has_stable_writer(patch) &&
           std::ranges::all_of(patch.holes, has_stable_writer);
  }
  bool is_full() const { return taken_.size() >= kPatchesOfFold; }
  bool is_taken(const Patch& patch) const { return taken_.contains({patch.row, patch.dot}); }

  // Returns whether the writes that have displaced the run's appends are stable. If the losing appends were
  // removed earlier, a region that still lacks the winner would show neither write.
  bool has_stable_winners(const Overlay::Run& run) const {
    const auto is_settled = [&](Patch&& other) {
      return is_stable(other.dot) || (other.is_append() ? other.run == run.number : other.has_seen(run.last));
    };
    uint64_t end_of_first = run.end;
    overlay_.visit_run(run, run.shown, [&end_of_first](Patch&& append) {
      end_of_first = append.to;
      return false;
    });
    return overlay_.visit_between(run.shown, end_of_first, is_settled) &&
           overlay_.visit_ranges_between(end_of_first, run.end, is_settled);
  }

  // Once the cut is stable, all writes that rest on the lost appends have arrived.
  void remove_cut(const Overlay::Run& run) {
    const auto is_free = [&run](Patch&& range) { return range.parent != run.number; };
    const auto is_needless = [&](const Patch& cut) {
      return is_stable(cut.dot) && overlay_.visit_ranges_between(cut.from, cut.to, is_free);
    };
    const auto rests_on_it = [&run](const Overlay::Run& other) {
      return other.start < other.end && other.first.parent == run.number && other.cuts.empty();
    };
    if (std::ranges::all_of(run.cuts, is_needless) && std::ranges::none_of(overlay_.runs(), rests_on_it))
      for (const Patch& cut : run.cuts) delta_.parts.push_back(cut.removal());
  }

  void remove(Patch&& patch) {
    if (!taken_.emplace(patch.row, patch.dot).second) return;
    delta_.parts.push_back(patch.removal());
    stamp_ = std::max(stamp_, patch.stamp);
    const Fate fate = overlay_.fate(patch);
    if (fate == Fate::shown)
      overlay_.close_lost_holes(shown_.emplace_back(std::move(patch)));
    else if (fate == Fate::lost)
      lost_.add(overlay_, std::move(patch));
  }

  // A transient version may have removed a version that lies beneath the patch. A region that still has that
  // version would lay it over the folded patch.
  bool awaits_rewrite(const Patch& patch) const {
    if (patch.is_append() || canary("fold_overtakes_rewrite")) return false;
    std::map<std::tuple<uint16_t, uint64_t, uint64_t>, std::pair<Hlc, bool>> next_versions;
    overlay_.visit_ranges_between(patch.from, patch.to, [&](Patch&& other) {
      if (other.is_bit() || other.is_copy() || other.order() < patch.order()) return true;
      const std::pair version(other.stamp, other.role == Patch::Role::transient && !is_stable(other.dot));
      auto& next = next_versions.try_emplace({other.region, other.from, other.to}, version).first->second;
      next = std::min(next, version);
      return true;
    });
    return std::ranges::any_of(next_versions, [](const auto& range) { return range.second.second; });
  }

  // Adds all patches of the write to the fold. If other writes must be folded or become stable first, pushes
  // those writes onto `stack` instead. A set bit is folded together with the concurrent clears of that bit,
  // and a start together with the equal starts, because those patches would begin to count once the patch was
  // gone. Returns false if the patch has to wait.
  bool take_or_push(const Patch& patch, std::vector<Patch>& stack) {
    const size_t before = stack.size();
    std::vector<Patch> together{patch};
    bool meets_transient = false;
    const auto sort_out = [&](Patch&& other) {
      meets_transient = meets_transient || other.role == Patch::Role::transient;
      if (is_taken(other) || (other.is_append() && overlay_.fate(other) != Fate::shown)) return true;
      if (other.order() < patch.order() ? !canary("fold_out_of_order")
                                        : !is_stable(other.dot) && other.is_concurrent_with(patch))
        stack.push_back(std::move(other));
      else if (other.order() == patch.order() ||
               (other.is_same_start_as(patch) && overlay_.fate(patch) == Fate::shown) ||
               (patch.kind == Patch::Kind::set_bit && other.kind == Patch::Kind::clear_bit &&
                other.is_concurrent_with(patch)))
        together.push_back(std::move(other));
      return stack.size() < before + kPatchesOfFold;
    };
    const uint64_t from = patch.from - (patch.is_append() && patch.from > 0 ? 1 : 0);
    if (patch.kind != Patch::Kind::growth) overlay_.visit_between(from, patch.to, std::cref(sort_out));
    if (stack.size() > before) return true;
    if (meets_transient && awaits_rewrite(patch)) return false;
    for (Patch& one : together) remove(std::move(one));
    return true;
  }

  // Returns false if the patch has to wait, or if the portion is full.
  bool take(const Patch& patch) {
    for (std::vector<Patch> stack{patch}; !stack.empty();) {
      if (is_taken(stack.back())) {
        stack.pop_back();
      } else if (is_full() || !has_stable_writes(stack.back()) || stack.back().to > undecided_from_ ||
                 !take_or_push(Patch(stack.back()), stack)) {
        passed_ += patch.is_append() ? 0 : stack.size();
        return false;
      }
    }
    return true;
  }

  const ExtentString& string_;
  const Overlay& overlay_;
  const Collectable& allowed_;
  Delta& delta_;
  std::set<std::pair<RowName, Dot>> taken_;
  std::vector<Patch> shown_;
  LostPatches lost_;
  Hlc stamp_;
  RowId last_{};
  uint64_t undecided_from_ = UINT64_MAX;  // A run loses here, and its cut has to wait.
  size_t passed_ = 0, lost_appends_ = 0;
};

}  // namespace

// A fold waits until the roots of all layers are stable. From then on, every delete removes all layers or
// none, and no further layer with the same start value can arrive. A layer's first update and each fold write
// the layer's reach slot, so the dots in that slot identify the previous fold.
bool fold_patches(const KeyState& key, const ExtentString& string, const Collectable& allowed, Delta& delta) {
  PatchFold fold(string, allowed, delta);
  DotSet previous;
  bool has_first_reach = false, has_first_stamp = false;
  for (const uint64_t layer : string.base().layers()) {
    const Live root = root_of_layer(key, layer).value_or(Live());
    if (!fold.is_stable(root.dot)) return false;
    has_first_stamp |=
        read_big_endian(BytesView(root.value).substr(0, sizeof(uint64_t))) == string.base().stamp().value;
    for (const Row reach = key.stored(extent_row(layer, kReachSlot)); const Live& l : reach.live) {
      has_first_reach |= l.dot == root.dot;
      if (fold.is_stable(l.dot)) continue;
      if (l.dot.actor != delta.dot().actor) return false;
      previous.insert(l.dot);
    }
  }
  // A delete that has not seen these roots may have removed another layer of the family. A region that lacks
  // the delete still has that layer's winners, and may restore their losers. The delete's dot is unknown, so
  // the first fold is empty, and is stable only after the delete.
  if (has_first_stamp && !allowed.stable.covers(key.clock()) && !canary("fold_overtakes_restore")) {
    if (!previous.empty()) return false;
    if (has_first_reach) {
      fold.write(key);
      return false;
    }
  }
  fold.cut_runs();
  fold.take_appends();
  const bool goes_on = fold.take_ranges();
  if (delta.parts.empty()) return goes_on;
  fold.write(key);
  delta.after.join(previous);
  return goes_on;
}

}  // namespace atolldb::crdt
