// Reads and changes the TTLs of a hash's fields (crdt/rows/field_ttls.h).
#include <algorithm>

#include "crdt/replica/expiry_rules.h"
#include "crdt/rows/field_ttls.h"
#include "crdt/types/maps/field.h"
#include "crdt/types/maps/maps.h"

namespace atolldb::crdt::maps {

namespace {

bool holds_value_or_sum(const Row& row, const Dot& dot) {
  return std::ranges::any_of(row.live, [&](const Live& l) {
    return !l.is_field_timer && l.dot.actor == dot.actor &&
           (l.dot == dot || std::ranges::count(l.earlier, dot.counter, &EarlierSum::counter) > 0);
  });
}

// A timer extends a total without naming it, so the total's earlier increments need no names.
bool is_continued_by_total(const Row& row, const Dot& dot) {
  return std::ranges::any_of(row.live, [&](const Live& l) {
    return l.is_total() && l.dot.actor == dot.actor && l.started <= dot.counter;
  });
}

// The new timer names the values that a read shows. It replaces the timers in force, and inherits their
// earliest timestamp and those of their names that still matter. A passed timer stays only if it keeps a
// value expired.
Part field_timer_part(const KeyState& key, const RowName& name, const Row& shown, Live timer) {
  Row stored = key.stored(name);
  key.replica().sweeps().strip(key.prefix(), name, stored);
  Part part{.name = name};
  std::vector<Dot> names, overwritten;
  names.reserve(shown.live.size());
  const bool names_roots = key.replica().origin().records_basis;
  for (const Live& l : shown.live) {
    names.push_back(l.dot);
    if (names_roots && l.is_total() && l.earlier.empty()) overwritten.push_back({l.dot.actor, l.started});
    for (const BasisWrite& root : l.basis)
      if (!holds_value_or_sum(stored, root.dot)) overwritten.push_back(root.dot);
  }
  const auto may_arrive = [&](const Dot& named) { return is_awaited(key, stored, named); };
  for (const Live& before : stored.live) {
    if (!before.is_field_timer) continue;
    const auto keeps_expired = [&](const Live& l) {
      return find_like(shown.live, l) == nullptr && decides_about(before, stored, l);
    };
    if (before.field_until_ms > key.replica().time()) {
      if (!before.is_closed_timer()) timer.hlc = std::min(timer.hlc, before.hlc);
      if (names_roots && before.field_until_ms == kNever) overwritten.push_back(before.dot);
      for (const Dot& named : names_in(before)) {
        if (holds_value_or_sum(stored, named) || may_arrive(named))
          names.push_back(named);
        else if (!is_continued_by_total(stored, named))
          overwritten.push_back(named);
      }
    } else if (std::ranges::any_of(stored.live, keeps_expired) ||
               std::ranges::any_of(names_in(before), may_arrive)) {
      continue;
    }
    part.extra.insert(before.dot);
  }
  inherit_overwritten(std::move(overwritten), names);
  set_names(timer, std::move(names));
  part.live.push_back(std::move(timer));
  part.subject = shown.subject;
  return part;
}

}  // namespace

uint64_t own_deadline(const Row& row) {
  if (!any_field_ttl(row.live)) return kNever;
  const Register shown = register_of(row);
  uint64_t latest = 0;
  for (const Live& l : row.live)
    if (shown.shows(l)) latest = std::max(latest, l.field_until_ms);
  return latest;
}

// The update's own values take the timer's time. An own sibling has replaced all other values, and needs the
// dot, so the timer is then dropped.
void share_dot_with_timer(const DraftWrites& writes, Part& part) {
  const auto timer = std::ranges::find_if(part.live, &Live::is_field_timer);
  if (timer == part.live.end()) return;
  bool has_sibling = false;
  for (Live& l : part.live) {
    if (!l.is_added() || l.is_field_timer) continue;
    l.field_until_ms = timer->field_until_ms;
    if (l.field_until_ms == kNever) l.basis.clear();
    has_sibling = has_sibling || !l.is_total();
  }
  Live kept = *timer;
  std::erase_if(part.live, [](const Live& l) { return l.is_field_timer; });
  if (has_sibling) return;
  std::vector<Dot> names = names_in(kept);
  std::erase_if(names, [&](const Dot& named) { return writes.contains(named); });
  set_names(kept, std::move(names));
  kept.dot = writes.first;  // Under the final dot, the timer must come before the total.
  insert_sorted(part.live, std::move(kept));
}

Result<std::vector<FieldLife>> lives(Replica& replica, KeyView name,
                                     const std::vector<BytesView>& field_names) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(Type::map)) return wrong_type();
  std::vector<FieldLife> out;
  out.reserve(field_names.size());
  const auto expires = [](const Live& l) { return l.field_until_ms != kNever; };
  for (const BytesView field : field_names) {
    const Row row = key.get(field_row(field)).value_or(Row{});
    out.push_back({!row.live.empty(), std::ranges::any_of(row.live, expires), own_deadline(row)});
  }
  return out;
}

Result<Mutation> expire(Replica& replica, KeyView name, const std::vector<BytesView>& field_names,
                        uint64_t until_ms, const Dot& dot, Hlc hlc) {
  if (until_ms <= hlc.wall_ms()) return remove(replica, name, field_names, dot, hlc);
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(Type::map)) return wrong_type();
  const Live timer{
      .dot = dot, .is_field_timer = true, .hlc = hlc, .field_until_ms = until_ms, .since_ms = hlc.wall_ms()};
  Delta delta = key.begin_delta(dot);
  for (const BytesView field : field_names) {
    const RowName item = field_row(field);
    if (const std::optional<Row> shown = key.get(item); shown && !shown->live.empty())
      delta.parts.push_back(field_timer_part(key, item, *shown, timer));
  }
  if (delta.parts.empty()) return Mutation{};
  delta.contexts.push_back(key.clock());
  sort_parts(delta.parts);
  return Mutation{std::move(delta)};
}

}  // namespace atolldb::crdt::maps
