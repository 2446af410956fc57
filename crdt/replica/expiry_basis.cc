// Computes Live::basis for a write that keeps the TTL of a string or field (rule 12 of
// tests/model/EXPIRY.md). Such a write replaces the value that a concurrent timer names, so the timer finds
// it through its basis.
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/rows/field_ttls.h"

namespace atolldb::crdt {

namespace {

// Describes what a write finds in a string or field.
struct KeptTtl {
  uint64_t Live::*own_ms;
  uint64_t now_ms;
  std::vector<Timer> timers = {};
  std::vector<const Live*> values = {};  // These are the unexpired values as they are stored.

  static Dot root_of(const Live& l) {
    if (l.is_total()) return {l.dot.actor, l.started};
    return l.basis.empty() ? l.dot : l.basis.front().dot;
  }

  std::vector<Dot> persists() const {
    std::vector<Dot> dots;
    for (const Timer& timer : timers)
      if (timer.until_ms == kNever && std::ranges::count(dots, timer.dot) == 0) dots.push_back(timer.dot);
    return dots;
  }

  // A timer must not end the value unless it has seen every PERSIST that the value stands for. If one root
  // cannot prove that, the result is empty, and the new value is a root itself.
  std::vector<Dot> without_ttl() const {
    std::vector<Dot> roots = persists();
    if (!roots.empty()) return roots.size() == 1 ? roots : std::vector<Dot>();
    const Live& winner =
        *std::ranges::max(values, {}, [](const Live* l) { return std::pair(l->hlc, l->dot); });
    const Dot root = root_of(winner);
    const auto is_of_other_root = [&](const Live* l) { return l->keeps_ttl() && root_of(*l) != root; };
    const auto names_root = [&](const Timer& timer) { return std::ranges::count(timer.names, root) > 0; };
    if (winner.*own_ms == kNever && std::ranges::none_of(values, is_of_other_root) &&
        std::ranges::none_of(timers, names_root))
      roots.push_back(root);
    return roots;
  }

  // The write replaces the timers in force, so its value takes over the roots that they have reached.
  std::vector<Dot> with_ttl(const Row& stored) const {
    std::vector<Dot> roots = persists(), bounded;
    for (const Live* l : values) {
      if (l->*own_ms == kNever) roots.push_back(root_of(*l));
      for (const BasisWrite& root : l->basis) roots.push_back(root.dot);
    }
    for (const Timer& timer : timers)
      for (const Dot& named : timer.names)
        if (timer.until_ms > now_ms && stored.find(named) == nullptr) roots.push_back(named);
    inherit_overwritten(std::move(roots), bounded);
    return bounded;
  }

  void give_basis(const Row& stored, const Row& shown, Live& value) {
    for (const Live& l : stored.live)
      if (!l.is_field_timer && find_like(shown.live, l) != nullptr) values.push_back(&l);
    if (canary("first_ttl_ignored")) return;
    if (values.empty()) {
      if (value.*own_ms == kNever && !canary("created_value_ignores_ttl"))
        value.basis.push_back({value.dot, std::max(now_ms, value.hlc.wall_ms())});
      return;
    }
    for (const Dot& root : value.*own_ms == kNever ? without_ttl() : with_ttl(stored))
      value.basis.push_back({root});
    if (value.*own_ms == kNever && !value.basis.empty()) continue_creation(value);
  }

  // If the value's root is a creation, the value keeps that root's time. A creation takes the TTL of the
  // values that it has missed, so the value also lists their roots.
  void continue_creation(Live& value) const {
    BasisWrite root = value.basis.front();
    std::vector<Dot> others, bounded;
    for (const Live* l : values) {
      if (l->*own_ms != kNever) continue;
      if (l->was_created_before(kNever) && root_of(*l) == root.dot) root = l->basis.front();
      others.push_back(root_of(*l));
      for (const BasisWrite& other : l->basis) others.push_back(other.dot);
    }
    if (root.sum == 0) return;
    std::erase(others, root.dot);
    for (const Timer& timer : timers)
      for (const Dot& named : timer.names) std::erase(others, named);
    inherit_overwritten(std::move(others), bounded);
    value.basis = {root};
    for (const Dot& other : bounded) value.basis.push_back({other});
  }
};

// Returns whether the value would expire at once through one of its roots. For example, a head that has
// overtaken its conversion can expire beside the older value (rule 84).
bool has_expired_root(const KeyState& key, const Live& value) {
  const auto is_in_force = [&key](const Timer& timer) { return key.lifetimes().is_in_force(timer); };
  if (!key.expired() && std::ranges::all_of(key.lifetimes().timers(), is_in_force)) return false;
  Row rest = key.stored_string();
  std::erase_if(rest.timers, is_in_force);
  std::erase_if(rest.live, [&key](const Live& l) { return key.string().find(l.dot) != nullptr; });
  const Live written{
      .dot = value.dot, .hlc = value.hlc, .renewed_ms = value.renewed_ms, .basis = value.basis};
  rest.live.push_back(written);
  const Lifetimes after(rest, key.replica().time(), [&key](const TimerScope& scope) {
    return is_anchored(key.replica(), key.prefix(), scope);
  });
  return after.has_passed(after.expiry_of(RowTag::string, rest, written).until_ms);
}

}  // namespace

void give_basis_to_string(const KeyState& key, Live& value) {
  if (!key.replica().origin().records_basis) return;
  KeptTtl found{&Live::until_ms, key.replica().time()};
  for (const Timer& timer : key.lifetimes().timers())
    if (!timer.of_items) found.timers.push_back(timer);
  std::vector<Live> counter;
  const auto is_created = [](const Live& l) { return l.was_created_before(kNever); };
  for (const HeldRow& total : key.totals())
    if (!total.row.live.empty() && std::ranges::all_of(key.string().live, is_created))
      counter.push_back(key.stored(total.name).live.front());
  for (const Live& total : counter) found.values.push_back(&total);
  // A large value is read again only if timers may have changed its expiry time.
  if (found.timers.empty() && key.string().live.size() < 2)
    found.give_basis(key.string(), key.string(), value);
  else
    found.give_basis(key.stored_string(), key.string(), value);
  if (value.until_ms == kNever && !value.basis.empty() && has_expired_root(key, value)) value.basis.clear();
}

void give_basis_to_field(const KeyState& key, const Row& stored, const Row& shown, Live& value) {
  if (!key.replica().origin().records_basis) return;
  KeptTtl found{&Live::field_until_ms, key.replica().time()};
  for (const Live& l : stored.live)
    if (l.is_field_timer) found.timers.push_back({l.dot, l.hlc, l.field_until_ms, false, names_in(l)});
  found.give_basis(stored, shown, value);
}

}  // namespace atolldb::crdt
