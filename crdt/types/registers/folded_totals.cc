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

void fold_node(const TotalsOfNode& totals, const Baselines& held, Baselines& out) {
  const Live& last = *totals.back();
  const auto is_like_last = [&](const Live* l) {
    return l->until_ms == last.until_ms && !is_decimal_sum(l->sum);
  };
  if (totals.size() < 2 || !std::ranges::all_of(totals, is_like_last)) return;
  Register all;
  for (const Live* l : totals) all.count(*l, baseline_of(held, l->dot.actor));
  if (is_decimal_sum(all.sum) || is_decimal_sum(last.sum - all.sum)) return;
  for (const Live* l : totals) out.push_back({l->dot.actor, {l->dot.counter, l->sum}});
  const Live& first = *totals.front();
  const Dot since = first_counted(first, baseline_of(held, first.dot.actor));
  out.back().baseline = {last.dot.counter, last.sum - all.sum, since};
  // An earlier fold may reach a region after this one, and that region would count its totals twice.
  for (const auto& [actor, baseline] : held)
    if (since.actor <= actor && actor < last.dot.actor) join_baseline(out, actor, baseline);
}

bool is_removed_by(const NamedContext& named, const Live& total) {
  const std::optional<Baseline> seen = named_baseline(total, named);
  return seen && seen->voids(total.dot);
}

bool is_touched_by(const NamedContext& named, const Live& total, const std::optional<Baseline>& baseline) {
  const Dot first = first_counted(total, baseline);
  return std::ranges::any_of(named.dots, [&](const NamedContext::Named& name) {
    return name.total_started && first <= name.dot && name.dot.actor <= total.dot.actor;
  });
}

}  // namespace

Baselines fold_totals(const Row& row, const DotSet& stable_floors) {
  Baselines out;
  const auto is_old = [&](const Live& l) { return l.is_total() && stable_floors.contains(l.dot); };
  const Live* before = nullptr;
  const auto is_second = [&](const Live& l) {
    if (!is_old(l)) return false;
    const Live* other = std::exchange(before, &l);
    return other != nullptr && other->dot.actor.node == l.dot.actor.node;
  };
  if (std::ranges::none_of(row.live, is_second)) return out;  // Nearly every increment ends here.
  for (const auto& [node, totals] : totals_beneath(row, stable_floors)) fold_node(totals, row.baselines, out);
  return out;
}

Status check_folded_totals(const Row& row, const NamedContext& named, const DotSet& clock) {
  const auto is_removed = [&](const Live* l) { return is_removed_by(named, *l); };
  const auto is_touched = [&](const Live* l) {
    return is_touched_by(named, *l, baseline_of(row.baselines, l->dot.actor));
  };
  for (const auto& [node, totals] : totals_beneath(row, clock))
    if (std::ranges::any_of(totals, is_touched) && !std::ranges::all_of(totals, is_removed) &&
        !canary(Canary::context_splits_totals))
      return {Errc::invalid,
              "the context is too old: the increments that it names have been combined with later ones; read "
              "the key again, and write with the new context"};
  return ok();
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
