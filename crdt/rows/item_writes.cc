#include "crdt/rows/item_writes.h"

#include <algorithm>

namespace atolldb::crdt {

namespace {

constexpr size_t kBoundsOfActorMax = 4;

bool covers(const ItemWrites::Bound& a, const ItemWrites::Bound& b) {
  return a.dot.actor == b.dot.actor && a.dot.counter >= b.dot.counter && a.until_ms >= b.until_ms;
}

}  // namespace

bool ItemWrites::Bound::is_seen_by(const TimerScope& scope) const {
  const DotSet::Entry* seen = scope.seen.find(dot.actor);
  return seen != nullptr && seen->base >= dot.counter;
}

// An actor usually has two bounds: one for its values from before the key had a TTL, and one for the others.
void ItemWrites::add(const Live& l) {
  if (l.is_field_timer) return;
  renewed_ms = std::max(renewed_ms, l.renewed_ms);
  const Bound added{l.dot, l.until_ms};
  if (!is_complete || std::ranges::any_of(bounds, [&](const Bound& bound) { return covers(bound, added); }))
    return;
  std::erase_if(bounds, [&](const Bound& bound) { return covers(added, bound); });
  bounds.insert(std::ranges::lower_bound(bounds, l.dot, {}, &Bound::dot), added);
  const auto is_of_actor = [&](const Bound& bound) { return bound.dot.actor == l.dot.actor; };
  if (static_cast<size_t>(std::ranges::count_if(bounds, is_of_actor)) > kBoundsOfActorMax) {
    const auto oldest = std::ranges::find_if(bounds, is_of_actor);  // The two oldest bounds become one.
    oldest[1].until_ms = oldest[0].until_ms;
    bounds.erase(oldest);
  }
  is_complete = bounds.size() <= kBoundsMax;
}

void ItemWrites::add(const Row& row) {
  for (const Live& l : row.live) add(l);
}

bool ItemWrites::may_outlive(const Timer& timer) const {
  return !is_complete || std::ranges::any_of(bounds, [&](const Bound& bound) {
    return bound.until_ms > timer.until_ms && timer.scope && !bound.is_seen_by(*timer.scope);
  });
}

}  // namespace atolldb::crdt
