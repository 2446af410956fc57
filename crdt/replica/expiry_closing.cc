// Closes timers (rule 14 of tests/model/EXPIRY.md). An *early* timer has seen values that have not arrived
// here. A delete or overwrite spares those values, so it must spare their TTL, too. The write therefore
// carries the timer again as *closed*, and the timer then applies only to the values that it has seen.
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/rows/field_ttls.h"

namespace atolldb::crdt {

namespace {

bool removes_timer(const Delta& delta, const Part& part, const Dot& timer) {
  const bool is_seen = part.extra.contains(timer) ||
                       (part.context != Part::kNoContext && delta.contexts[part.context].contains(timer));
  return is_seen && find(part.live, timer) == nullptr && find(part.timers, timer) == nullptr;
}

void close_key_timers(const KeyRows& key, const Row& string, const Delta& delta, Part& part) {
  for (const Timer& timer : string.timers) {
    if (!timer.scope || timer.until_ms == kNever || !removes_timer(delta, part, timer.dot)) continue;
    const DotSet awaited = awaited_by(key, *timer.scope);
    const auto is_successor = [&](const Timer& added) {
      return !added.is_closed() && added.of_items == timer.of_items && added.scope &&
             added.scope->seen.covers(awaited);
    };
    if (awaited.empty() || std::ranges::any_of(part.timers, is_successor)) continue;
    Timer closed = timer;
    closed.scope = TimerScope{.seen = timer.scope->seen, .renews = timer.scope->renews, .is_closed = true};
    insert_sorted(part.timers, std::move(closed));
  }
}

// Adds the dots of the closed timers to `closed`. A new timer inherits the names of the timers that it
// replaces, so those need not stay.
void close_field_timers(const KeyRows& key, const Delta& delta, Part& part, DotSet& closed) {
  const auto is_new_timer = [](const Live& l) { return l.is_field_timer && l.is_added(); };
  if (part.context == Part::kNoContext && part.extra.empty()) return;
  const bool has_successor = std::ranges::any_of(part.live, is_new_timer);
  Row stored = key.stored(part.name);
  key.replica().sweeps().strip(key.prefix(), part.name, stored);
  for (const Live& timer : stored.live) {
    if (!is_early_field_timer(key, stored, timer) || !removes_timer(delta, part, timer.dot)) continue;
    if (has_successor && timer.field_until_ms > key.replica().time()) continue;
    Live kept = timer;
    kept.superseded = true;
    kept.since_ms = 0;
    insert_sorted(part.live, std::move(kept));
    part.subject = stored.subject;
    closed.insert(timer.dot);
  }
}

// A clear removes every dot of its context from all fields, so that context must lack the closed timers.
// Other fields may hold values and timers under the same dots, and then need their own parts.
void exempt_from_clear(const KeyRows& key, const DotSet& closed, Delta& delta) {
  Part& header = delta.parts.front();
  if (header.context != Part::kNoContext) header.extra.join(delta.contexts[header.context]);
  header.context = Part::kNoContext;
  header.extra.subtract(closed);
  std::vector<Part> removals;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const std::optional<Dot> only = collection_type(RowTag::field).plain_dot(bytes);
    if (only && !closed.contains(*only)) return true;
    Part part{.name = name_in(row_key)};
    for (const Row row = decode_stored(part.name, bytes); const Live& l : row.live)
      if (closed.contains(l.dot)) part.extra.insert(l.dot);
    if (!part.extra.empty() && !std::ranges::binary_search(delta.parts, part.name, {}, &Part::name))
      removals.push_back(std::move(part));
    return true;
  };
  key.walk_stored(RowTag::field, std::cref(visit));
  std::ranges::move(removals, std::back_inserter(delta.parts));
  sort_parts(delta.parts);
}

}  // namespace

DotSet awaited_by(const KeyRows& key, const TimerScope& scope) {
  return restrict_to(minus(scope.seen, key.clock()),
                     [&](const Actor& actor) { return !key.replica().is_retired(actor.node); });
}

bool is_early_field_timer(const KeyRows& key, const Row& stored, const Live& l) {
  const auto may_arrive = [&](const Dot& named) { return is_awaited(key, stored, named); };
  return l.is_field_timer && l.field_until_ms != kNever && std::ranges::any_of(names_in(l), may_arrive);
}

void close_early_timers(const KeyRows& key, const Row& string, Delta& delta) {
  if (canary("early_timer_removed")) return;
  DotSet in_fields;
  for (Part& part : delta.parts) {
    if (part.name.tag == RowTag::string) close_key_timers(key, string, delta, part);
    if (part.name.tag == RowTag::field) close_field_timers(key, delta, part, in_fields);
  }
  if (!in_fields.empty() && delta.parts.front().name.tag == RowTag::header)
    exempt_from_clear(key, in_fields, delta);
}

}  // namespace atolldb::crdt
