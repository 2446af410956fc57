#include "tools/atoll/transfer/backup/saved_number.h"

#include <algorithm>
#include <optional>

#include "crdt/types/registers/register.h"

namespace atolldb::tools::backup {
namespace {

using Named = crdt::NamedContext::Named;

Decimal saved_part_of(const crdt::Live& total, const std::optional<crdt::Baseline>& baseline,
                      const crdt::NamedContext& saved) {
  const bool is_cut = baseline && baseline->counter >= total.started;
  const Decimal removed = is_cut ? crdt::unpack_sum(baseline->sum) : Decimal();
  for (const Named& name : saved.dots) {
    if (name.dot.actor != total.dot.actor) continue;
    if (name.dot.counter >= total.dot.counter) return crdt::unpack_sum(total.sum) - removed;
    if (name.total_started == total.started && !(is_cut && baseline->counter >= name.dot.counter))
      return crdt::unpack_sum(name.total_sum) - removed;
  }
  return {};
}

// The backup tells the sums that went into a fold only if it has seen the node's starts from the first one
// on, and none of them folded.
std::optional<Decimal> saved_part_of_fold(const crdt::Row& counter, const crdt::Live& total, const Dot& since,
                                          const crdt::NamedContext& saved) {
  const auto is_held = [&](const Actor& actor) {
    return std::ranges::any_of(counter.live,
                               [&](const crdt::Live& l) { return l.is_total() && l.dot.actor == actor; });
  };
  Decimal sum;
  bool has_any = false, has_first_folded = false, has_earlier = false;
  for (const Named& name : saved.dots) {
    const Actor& actor = name.dot.actor;
    has_earlier |= actor.node == since.actor.node && actor.start < since.actor.start && is_held(actor);
    if (name.dot < since || total.dot.actor < actor || (actor != total.dot.actor && is_held(actor))) continue;
    has_any = true;
    has_first_folded |= actor.start == since.actor.start;
    sum = sum + crdt::unpack_sum(name.total_sum);
  }
  return !has_any || (has_first_folded && has_earlier) ? std::optional(sum) : std::nullopt;
}

}  // namespace

bool SavedNumber::is_wrong_in(const crdt::Row& counter) const {
  const crdt::Register shown = crdt::register_of(counter);
  const crdt::Live* const value = shown.winner;
  const bool is_restored = value == nullptr || (value->hlc == stamp && value->value == text) ||
                           (value->hlc.value == stamp.value - 1 && !totals.dots.empty());
  std::optional<Decimal> included = shown.base();
  if (!is_restored || !included || shown.totals == 0) return false;
  for (const crdt::Live& total : counter.live) {
    if (!total.is_total()) continue;
    const std::optional<crdt::Baseline> baseline = counter.baseline_of(total.dot.actor);
    const std::optional<Decimal> part = baseline && baseline->is_folded()
                                            ? saved_part_of_fold(counter, total, baseline->since, totals)
                                            : saved_part_of(total, baseline, totals);
    if (!part) return false;
    included = *included + *part;
  }
  const std::optional<Decimal> number = Decimal::parse(text);
  return number && *number != *included;
}

}  // namespace atolldb::tools::backup
