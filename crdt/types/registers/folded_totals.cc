#include "crdt/types/registers/folded_totals.h"

#include <algorithm>
#include <map>
#include <vector>

#include "crdt/base/canary.h"
#include "crdt/types/registers/register.h"

namespace atolldb::crdt {

namespace {

using TotalsOfNode = std::vector<const Live*>;  // in the order of their actors

std::map<NodeNumber, TotalsOfNode> totals_beneath(const Row& row, const DotSet& floors) {
  std::map<NodeNumber, TotalsOfNode> out;
  for (const Live& l : row.live)
    if (l.is_total() && is_beneath_floor(floors, l.dot.actor)) out[l.dot.actor.node].push_back(&l);
  return out;
}

// The first increment of the total that still counts.
Dot first_counted(const Live& total, const std::optional<Baseline>& baseline) {
  if (baseline && baseline->is_folded()) return baseline->since;
  return {total.dot.actor, baseline ? std::max(total.started, baseline->counter + 1) : total.started};
}

uint32_t start_of(const Live* total) { return total->dot.actor.start; }

bool folds_cut_totals() { return canary("first_start_is_folded"); }

// Returns the totals that a fold combines. The last one takes the sum.
TotalsOfNode totals_to_fold(const TotalsOfNode& totals) {
  if (folds_cut_totals()) return totals;
  TotalsOfNode out;
  for (const Live* l : totals)
    if (start_of(l) > start_of(totals.front()) && start_of(l) < start_of(totals.back())) out.push_back(l);
  out.push_back(totals.back());
  return out;
}

void fold_node(const TotalsOfNode& of_node, const Baselines& held, Baselines& out) {
  const Live& last = *of_node.back();
  const auto is_like_last = [&](const Live* l) {
    return l->until_ms == last.until_ms && !is_decimal_sum(l->sum);
  };
  const TotalsOfNode totals = totals_to_fold(of_node);
  if (totals.size() < 2 || !std::ranges::all_of(of_node, is_like_last)) return;
  Register all;
  Dot since = last.dot;
  for (const Live* l : totals) {
    const std::optional<Baseline> baseline = baseline_of(held, l->dot.actor);
    const bool is_cut = baseline && !baseline->is_folded() && baseline->counter >= l->started;
    if (is_cut && !folds_cut_totals()) return;
    all.count(*l, baseline);
    since = std::min(since, first_counted(*l, baseline));
  }
  if (is_decimal_sum(all.sum) || is_decimal_sum(last.sum - all.sum)) return;
  for (const Live* l : totals) out.push_back({l->dot.actor, {l->dot.counter, l->sum}});
  out.back().baseline = {last.dot.counter, last.sum - all.sum, since};
  // An earlier fold may reach a region after this one, and that region would count its totals twice.
  for (const auto& [actor, baseline] : held)
    if (since.actor <= actor && actor < last.dot.actor) join_baseline(out, actor, baseline);
}

// Compares a context with the totals beneath one node's floor.
class NamedTotals {
 public:
  NamedTotals(const TotalsOfNode& totals, const Baselines& baselines, const NamedContext& named)
      : totals_(totals), baselines_(baselines), named_(named) {}

  bool are_all_or_none() const {
    return std::ranges::all_of(totals_, [this](const Live* l) { return names_in(*l).empty(); }) ||
           std::ranges::all_of(totals_, [this](const Live* l) { return is_named_whole(*l); });
  }

  // A reader has seen a node's starts in their order, unless an update has arrived late. A context that
  // skips an earlier total may also stem from a fold that was lost with its region.
  bool are_in_order() const {
    uint32_t latest = 0;
    for (const Live* l : totals_)
      for (const Name* name : names_in(*l)) latest = std::max(latest, name->dot.actor.start);
    return std::ranges::all_of(totals_, [&](const Live* l) {
      return start_of(l) >= latest || (is_folded(*l) ? !names_in(*l).empty() : is_named_whole(*l));
    });
  }

  // Requires: the total is folded.
  Overlap overlap_with(const Live& total) const {
    const Names names = names_in(total);
    if (names.empty()) return {};
    const std::optional<Baseline> baseline = baseline_of(baselines_, total.dot.actor);
    const Dot since = first_counted(total, baseline);
    const auto is_of_first_start = [&](const Name* name) {
      return name->dot.actor.start == since.actor.start;
    };
    const auto first = std::ranges::find_if(names, is_of_first_start);
    // The context was read after a fold. Every region had these totals then, so any later delete would have
    // removed them.
    if (first == names.end()) return {Overlap::Kind::everything};
    if (is_named_whole(total) && names.size() == 1) {
      Register whole;
      whole.count(total, baseline);
      return {.sum = whole.added()};
    }
    // Format 7 has folded the first start, too, and has not recorded what a delete had removed from it.
    const bool holds_first_start = since.actor.start <= start_of(totals_.front());
    if (holds_first_start && (std::ranges::count_if(names, is_of_first_start) > 1 ||
                              Dot{(*first)->dot.actor, (*first)->total_started.value_or(0)} != since))
      return {Overlap::Kind::unknown};
    Overlap out;
    for (const Name* name : names) out.sum = out.sum + unpack_sum(name->total_sum);
    return out;
  }

  bool is_folded(const Live& total) const {
    const std::optional<Baseline> baseline = baseline_of(baselines_, total.dot.actor);
    return baseline && baseline->is_folded();
  }

 private:
  using Name = NamedContext::Named;
  using Names = std::vector<const Name*>;

  // Returns the named totals that have increments in common with `total`.
  Names names_in(const Live& total) const {
    const Dot first = first_counted(total, baseline_of(baselines_, total.dot.actor));
    const auto stands_apart = [&](const Actor& actor) {
      return std::ranges::any_of(totals_,
                                 [&](const Live* l) { return l != &total && l->dot.actor == actor; });
    };
    Names out;
    for (const Name& name : named_.dots)
      if (name.total_started && first <= name.dot && name.dot.actor <= total.dot.actor &&
          !stands_apart(name.dot.actor))
        out.push_back(&name);
    return out;
  }

  // Format 7 has also folded the totals of one start into each other. They grow side by side, so a context
  // that has seen the end of one may lack the end of another.
  bool is_named_whole(const Live& total) const {
    const std::optional<Baseline> seen = named_baseline(total, named_);
    return seen && seen->voids(total.dot) && std::ranges::none_of(names_in(total), [&](const Name* name) {
             return name->dot.actor != total.dot.actor && name->dot.actor.start == start_of(&total);
           });
  }

  const TotalsOfNode& totals_;
  const Baselines& baselines_;
  const NamedContext& named_;
};

}  // namespace

Baselines fold_totals(const Row& row, const DotSet& stable_floors) {
  Baselines out;
  FoldableTotals foldable(stable_floors);
  const auto completes_a_fold = [&](const Live& l) { return l.is_total() && foldable.add(l.dot); };
  if (std::ranges::none_of(row.live, completes_a_fold)) return out;  // Nearly every increment ends here.
  for (const auto& [node, totals] : totals_beneath(row, stable_floors)) fold_node(totals, row.baselines, out);
  return out;
}

Status check_folded_totals(const Row& row, const NamedContext& named, const DotSet& clock) {
  for (const auto& [node, totals] : totals_beneath(row, clock))
    if (!NamedTotals(totals, row.baselines, named).are_all_or_none() && !canary("context_splits_totals"))
      return {Errc::invalid,
              "the context is too old: the increments that it names have been combined with later ones; read "
              "the key again, and write with the new context"};
  return ok();
}

Overlap overlap_of(const Row& row, const NamedContext& named, const DotSet& clock) {
  if (canary("old_totals_count_as_intact")) return {Overlap::Kind::everything};
  Overlap out;
  for (const auto& [node, totals] : totals_beneath(row, clock)) {
    const NamedTotals of_node(totals, row.baselines, named);
    if (!of_node.are_in_order()) {
      out.kind = Overlap::Kind::unknown;
      continue;
    }
    for (const Live* l : totals) {
      Overlap part = of_node.is_folded(*l) ? of_node.overlap_with(*l) : Overlap();
      if (part.kind == Overlap::Kind::everything) return part;
      if (part.kind == Overlap::Kind::unknown) out.kind = part.kind;
      out.sum = out.sum + part.sum;
    }
  }
  Register before, after;
  for (const Live& l : row.live) {
    const std::optional<Baseline> baseline = baseline_of(row.baselines, l.dot.actor);
    if (!l.is_total() || (baseline && baseline->is_folded())) continue;
    before.count(l, baseline);
    after.count(l, later(baseline, named_baseline(l, named)));
  }
  out.sum = out.sum + before.added() - after.added();
  return out;
}

Live as_journalled(const Live& l, const std::optional<Baseline>& baseline) {
  constexpr uint32_t kOtherActor = 0x8000'0001;  // The random part of every real actor is odd.
  Live out = l;
  if (!l.is_total() || !baseline || !baseline->is_folded()) return out;
  out.dot.actor.random ^= kOtherActor;
  out.sum -= baseline->sum;
  return out;
}

}  // namespace atolldb::crdt
