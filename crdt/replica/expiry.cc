// How writes treat keys that expire (rules 4 and 5 of tests/model/EXPIRY.md, whose executable form is
// tests/model/expiry_region.py). Mutators see neither timers nor expired values. This file adjusts their
// deltas to leave expired values in place, because the writer may not know that another coordinator has
// extended the TTL. Only expiry_removal.cc removes expired values.
#include "crdt/replica/expiry.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/journal.h"
#include "crdt/rows/field_ttls.h"
#include "crdt/rows/row_codec.h"
#include "crdt/rows/totals.h"

namespace atolldb::crdt {

namespace {

// Limits the total size of the expired siblings that a row keeps besides its oldest and its newest.
constexpr size_t kExpiredSiblingBytesMax = 256U << 10;

bool deletes_key(const Delta& delta) {
  return !delta.parts.empty() && delta.parts.front().name.tag == RowTag::header;
}

// Makes a SET with a client's context keep the timers of the data that the SET does not replace: those of a
// collection, and those of a counter if the context does not cover all increments.
void leave_timers_of_rest(const KeyState& key, Delta& delta) {
  const bool counts = std::ranges::any_of(key.totals(), [&](const HeldRow& total) {
    if (total.row.live.empty()) return false;
    const std::optional<Baseline>& named = find_part(delta, total.name)->baseline;
    return !named || !named->voids(total.row.live.front().dot);
  });
  const Lifetimes& of_key = key.lifetimes();
  for (const Timer& timer : of_key.timers())
    if ((timer.names.empty() || timer.is_closed()) && of_key.is_in_force(timer) && (counts || timer.of_items))
      let_stand(*find_part(delta, string_row()), timer.dot);
}

// Makes a SET with a client's context keep the timers that may extend a sibling which the SET leaves
// standing.
void leave_extensions(const KeyState& key, const Row& string, Part& part) {
  const auto stands = [&](const Live& l) { return l.keeps_ttl() && find(part.live, l.dot) != nullptr; };
  if (std::ranges::none_of(key.string().live, stands)) return;
  for (const Timer& timer : string.timers) let_stand(part, timer.dot);
}

// Makes the part keep the row's expired timers, its oldest expired sibling, and its newest expired siblings.
void leave_expired(const KeyState& key, const Row& stored, Part& part) {
  const Lifetimes& of_key = key.lifetimes();
  for (const Timer& timer : stored.timers)
    if (!of_key.is_in_force(timer)) let_stand(part, timer.dot);
  std::vector<const Live*> expired;
  for (const Live& l : stored.live)
    if (!l.is_total() && of_key.has_passed(of_key.expiry_of(part.name.tag, stored, l).until_ms))
      expired.push_back(&l);
  if (expired.empty()) return;
  std::ranges::sort(expired, std::greater(), &Live::hlc);
  let_stand(part, expired.back()->dot);
  size_t bytes = 0;
  for (size_t i = 0; i < std::min(expired.size(), kExpiredLivesKept) && bytes <= kExpiredSiblingBytesMax;
       ++i) {
    let_stand(part, expired[i]->dot);
    if (i + 1 < expired.size()) bytes += expired[i + 1]->value.size();
  }
  // A sibling that stays may have its TTL from another sibling with the same root, or from one that it has
  // missed at its creation.
  const auto end_of = [&](const Live* l) { return of_key.expiry_of(part.name.tag, stored, *l).until_ms; };
  for (const Live* l : expired)
    if (part.name.tag != RowTag::scored && !l->basis.empty() && find(part.live, l->dot) != nullptr)
      for (const Live* other : expired)
        if (l->shares_root_with(*other) ||
            (l->was_created_before(end_of(other)) && end_of(other) <= end_of(l)))
          let_stand(part, other->dot);
}

// A mutator sees expired increments as a baseline, as if they were deleted. Storing that baseline would
// really delete them, so this function puts the stored baseline into the part instead.
void leave_expired_sum(const KeyState& key, const Row& stored, const Actor& actor, Part& part) {
  Row counting = stored;
  key.strip(part.name, counting);
  if (part.baseline_of(actor) != counting.baseline_of(actor)) return;  // The write removes increments.
  part.baseline.reset();
  std::erase_if(part.baselines, [&](const ActorBaseline& one) { return one.actor == actor; });
  if (const std::optional<Baseline> held = stored.baseline_of(actor)) part.raise_baseline(actor, *held);
}

// Changes `part`, which writes one item of a collection, so that it keeps the item's expired values.
void leave_expired_item(const KeyState& key, Part& part) {
  const auto is_bound = [](const Live& l) { return l.bound != ScoreBound::none; };
  if (part.context == Part::kNoContext && std::ranges::none_of(part.live, is_bound)) return;
  const Row stored = key.stored(part.name);
  const auto has_expired = [&](const Live& l) {
    return key.lifetimes().has_passed(key.lifetimes().expiry_of(part.name.tag, stored, l).until_ms);
  };
  leave_expired(key, stored, part);
  for (const Live& l : stored.live) {
    if (!l.is_total() || !has_expired(l)) continue;
    let_stand(part, l.dot);
    leave_expired_sum(key, stored, l.dot.actor, part);
  }
  // The encoding of a part with dots omits the row id, and derives it from `subject`, the item's name.
  if (!part.live.empty() && part.subject.empty()) part.subject = stored.subject;
}

// A write that keeps some values of a field also keeps their timers, which its mutator has not seen. A write
// that keeps "no TTL" leaves the timers that have overtaken their values.
void leave_field_timers(const KeyState& key, Part& part) {
  const bool keeps_no_ttl = std::ranges::any_of(
      part.live, [](const Live& l) { return !l.basis.empty() && l.field_until_ms == kNever; });
  const bool keeps_totals = part.context == Part::kNoContext && !part.extra.empty();
  if (!keeps_totals && !keeps_no_ttl && std::ranges::none_of(part.live, &Live::standing)) return;
  if (std::ranges::any_of(part.live, &Live::is_field_timer)) return;
  const Row stored = key.stored(part.name);
  for (const Live& timer : stored.live) {
    const auto needs_it = [&](const Live& l) {
      return ((keeps_totals && l.is_total()) || find(part.live, l.dot) != nullptr) &&
             decides_about(timer, stored, l);
    };
    const auto may_arrive = [&](const Dot& named) { return is_awaited(key, stored, named); };
    if (!timer.is_field_timer) continue;
    const bool is_early = keeps_no_ttl && std::ranges::any_of(names_in(timer), may_arrive);
    if (!is_early && std::ranges::none_of(stored.live, needs_it)) continue;
    let_stand(part, timer.dot);
    part.subject = stored.subject;
  }
}

// Returns a + b, or nothing if a counter's total cannot hold the exact sum.
std::optional<Int128> add_sums(Int128 a, Int128 b) {
  if (!is_decimal_sum(a) && !is_decimal_sum(b)) return a + b;
  const Decimal sum = unpack_sum(a) + unpack_sum(b);
  // Later increments need room for their digits, too.
  if (sum.magnitude() - sum.exponent() > static_cast<int>(kDecimalSumDigits) - 9) return std::nullopt;
  if (sum.exponent() <= -kExponentBias || sum.exponent() >= kExponentBias) return std::nullopt;
  return pack_decimal_sum(sum);
}

bool has_passed_timers(const KeyRows& key) {
  const Lifetimes& of_key = key.lifetimes();
  return std::ranges::any_of(of_key.timers(), [&](const Timer& timer) { return !of_key.is_in_force(timer); });
}

// An actor has only one running total per counter. The first increment after the counter has expired
// therefore continues the expired total, and records the expired part of the sum in Live::earlier.
void continue_total(const KeyState& key, RowName name, Delta& delta) {
  Part& part = *find_part(delta, name);
  Live& total = *std::ranges::find_if(part.live, &Live::is_total);
  const bool restarts = total.started == total.dot.counter;
  if (!restarts && total.earlier.empty()) return;
  const Actor actor = total.dot.actor;
  const Row stored = key.stored(name);
  const auto old =
      std::ranges::find_if(stored.live, [&](const Live& l) { return l.is_total() && l.dot.actor == actor; });
  if (old == stored.live.end()) return;
  if (!restarts) return leave_expired_sum(key, stored, actor, part);

  const Lifetimes::Expiry expiry = key.lifetimes().expiry_of(name.tag, stored, *old);
  if (expiry.until_ms > key.replica().time()) return;
  // With a later time than the total's own, the sum would be extended by timers of a later life.
  const bool by_field_ttl = expiry.of_field_ms <= expiry.of_key_ms;
  const uint64_t end_ms = by_field_ttl ? expiry.until_ms : std::min(old->until_ms, expiry.until_ms);
  // An earlier sum does not record which timers had ended it, so a concurrent timer could still bring it
  // back.
  const Live as_sum{.dot = old->dot, .until_ms = end_ms, .renewed_ms = end_ms - 1};
  const bool stays_expired =
      by_field_ttl || key.lifetimes().expiry_of(name.tag, stored, as_sum).of_key_ms <= key.replica().time();
  const std::optional<Int128> sum = stays_expired ? add_sums(old->sum, total.sum) : std::nullopt;
  if (!sum || (expiry.is_concurrent && !by_field_ttl && old->until_ms > key.replica().time())) {
    Live lost = *old;
    if (!sum) lost.until_ms = kNever;  // Another coordinator may have extended the total's own expiry time.
    record_expiry(key, name, stored, lost, delta);
    return;
  }
  leave_expired_sum(key, stored, actor, part);
  total.started = old->started;
  total.sum = *sum;
  const std::optional<Baseline> removed = stored.baseline_of(actor);
  std::ranges::copy_if(old->earlier, std::back_inserter(total.earlier), [&](const EarlierSum& earlier) {
    return !removed || earlier.counter > removed->counter;
  });
  if (total.earlier.size() >= kExpiredLivesKept) total.earlier.erase(total.earlier.begin() + 1);
  total.earlier.push_back({old->dot.counter, old->sum, end_ms, by_field_ttl});
  if (is_item(name.tag))
    part.after = {old->dot};
  else
    part.after_add = old->dot.counter;
  // The sum stays in the row, because other totals may depend on it to stay expired.
  if (expiry.is_concurrent && by_field_ttl) record_expiry(key, name, stored, *old, delta);
}

// Adjusts the delta of a write other than a delete, so that it keeps the key's expired values and timers.
// `begins` means that the write creates the key.
void renew(const KeyState& key, const Row& string, bool begins, Delta& delta) {
  const auto is_in_force = [&](const Timer& timer) { return key.lifetimes().is_in_force(timer); };
  if (begins && find_part(delta, string_row()) == nullptr &&
      std::ranges::any_of(string.timers, is_in_force)) {
    if (delta.contexts.empty()) delta.contexts.push_back(key.clock());
    delta.parts.push_back(key.seen_part(string_row(), key.string()));
  }
  const bool is_renewed = key.expired() || has_passed_timers(key);
  std::vector<RowName> incremented;
  for (Part& part : delta.parts) {
    if (part.name.tag == RowTag::journal || part.name.tag == RowTag::extent) continue;
    if (part.name.tag == RowTag::string) leave_expired(key, string, part);
    if (part.name.tag == RowTag::total && part.live.empty() && key.altered())
      leave_expired_sum(key, key.stored(part.name), actor_of(part.name), part);
    for (Live& l : part.live) {
      if (l.is_total()) incremented.push_back(part.name);
      if (is_renewed && !l.standing && !is_stub(l) && !l.is_field_timer) l.renewed_ms = key.replica().time();
    }
  }
  for (const RowName& name : incremented) continue_total(key, name, delta);
  if (!std::ranges::is_sorted(delta.parts, {}, &Part::name)) sort_parts(delta.parts);
}

bool has_overtaken_anchor(const KeyState& key, const Timer& timer) {
  return timer.scope && timer.scope->anchor.counter != 0 && is_awaited(key, {}, timer.scope->anchor);
}

// Whether a timer without names belongs to an earlier life of the absent key, and would end the next one. A
// timer that has only overtaken its anchor belongs to the present life.
bool would_end_next_life(const KeyState& key, const Timer& timer) {
  if (!timer.scope) return true;
  const TimerScope& scope = *timer.scope;
  return scope.trusts_marks && !has_overtaken_anchor(key, timer) &&
         is_anchored(key.replica(), key.prefix(), scope);
}

// Makes a string that keeps "no TTL" leave the timers that have overtaken their counter.
void leave_early_timers(const KeyState& key, Part& string) {
  const auto keeps_no_ttl = [](const Live& l) { return !l.basis.empty() && l.until_ms == kNever; };
  if (std::ranges::none_of(string.live, keeps_no_ttl)) return;
  for (const Timer& timer : key.lifetimes().timers()) {
    if (!timer.names.empty() || timer.of_items || !has_overtaken_anchor(key, timer)) continue;
    std::erase_if(string.timers, [&](const Timer& closed) { return closed.dot == timer.dot; });
    let_stand(string, timer.dot);
  }
}

// Returns the timers that a write removes when it creates the key, because they would end the new data.
std::vector<Dot> timers_of_earlier_life(const KeyState& key, const Row& string, bool increments,
                                        bool renews) {
  const bool has_marks = key.replica().origin().records_basis;
  std::vector<Dot> replaced;
  for (const Timer& timer : string.timers) {
    const bool reaches = timer.names.empty() ? would_end_next_life(key, timer) : increments && !has_marks;
    if (reaches && (!renews || key.lifetimes().is_in_force(timer))) replaced.push_back(timer.dot);
  }
  return replaced;
}

// Returns whether a stored value or sum would have expired by now without the closed timers in force.
bool depends_on_closed_timers(const KeyState& key, Row string) {
  const Lifetimes& with = key.lifetimes();
  std::erase_if(string.timers,
                [&](const Timer& timer) { return timer.is_closed() && with.is_in_force(timer); });
  const Lifetimes without(string, key.replica().time(), [&key](const TimerScope& scope) {
    return is_anchored(key.replica(), key.prefix(), scope);
  });
  bool depends = false;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const RowName name = name_in(row_key);
    Row row = decode_stored(name, bytes);
    key.replica().sweeps().strip(key.prefix(), name, row);
    for (const Live& l : row.live) {
      const auto before = with.expiry_of(name.tag, row, l), after = without.expiry_of(name.tag, row, l);
      depends = depends || with.has_passed(before.until_ms) != with.has_passed(after.until_ms) ||
                before.expired_sum != after.expired_sum;
    }
    return !depends;
  };
  key.walk_stored(RowTag::total, std::cref(visit));
  for (const Collection& one : kCollections) key.walk_stored(one.tag, std::cref(visit));
  return depends;
}

// Computes which totals and items a new timer applies to. The new timer supersedes the timers in `replaced`.
TimerScope scope_of_timer(const KeyState& key, const std::vector<const Timer*>& replaced, const Actor& own) {
  TimerScope scope;
  if (!key.has_value()) scope.seen = key.clock();
  scope.trusts_marks = !key.has_value() && key.replica().origin().records_basis;
  const auto renews = [](const Timer* timer) { return timer->scope && timer->scope->renews; };
  scope.renews = replaced.empty() ? has_passed_timers(key) : std::ranges::all_of(replaced, renews);
  for (const HeldRow& total : key.totals()) {
    if (total.row.live.empty()) continue;
    scope.seen.insert(actor_of(total.name), 1, total.row.live.front().dot.counter);
    // A timer that `renews` skips totals whose timers have expired. The new timer must not skip this total,
    // which is still live because it lasts as long as a string value that those timers had not seen.
    if (scope.renews && key.lifetimes().timers_have_ended(RowTag::total, key.stored(total.name).live.front()))
      scope.renews = false;
  }
  for (const Timer* timer : replaced)
    if (timer->scope && key.replica().origin().records_basis) scope.seen.join(awaited_by(key, *timer->scope));
  // The new timer overrules the closed timers that it has seen, if they stay in the row.
  for (const Timer& timer : key.lifetimes().timers()) {
    const auto overlaps = [&](const Timer* before) { return before->since.wall_ms() < timer.until_ms; };
    if (timer.is_closed() && (key.lifetimes().is_in_force(timer) || std::ranges::any_of(replaced, overlaps)))
      scope.seen.insert(timer.dot);
  }
  if (key.string().live.empty()) choose_anchor(key, own, scope);
  return scope;
}

}  // namespace

Life life_of(const Replica& replica, KeyView name) {
  if (!check_key(name)) return {};
  const KeyState key(replica, name, KeyState::to_describe);
  return {key.type() != Type::none, key.deadline()};
}

bool is_awaited(const KeyRows& key, const Row& string, const Dot& named) {
  return !key.clock().contains(named) && !string.context.contains(named) && string.find(named) == nullptr &&
         !key.replica().is_retired(named.actor.node);
}

void inherit_overwritten(std::vector<Dot> overwritten, std::vector<Dot>& names) {
  if (canary("timer_forgets_overwritten")) return;
  std::ranges::sort(overwritten);
  overwritten.erase(std::unique(overwritten.begin(), overwritten.end()), overwritten.end());
  const auto count_of_actor = [&](const Dot& dot) {
    return std::ranges::count(overwritten, dot.actor, &Dot::actor);
  };
  while (overwritten.size() > kOverwrittenNamesMax) {
    const auto first_of_busiest = std::ranges::max_element(overwritten, {}, count_of_actor);
    overwritten.erase(first_of_busiest + (count_of_actor(*first_of_busiest) > 1 ? 1 : 0));
  }
  names.insert(names.end(), overwritten.begin(), overwritten.end());
}

void keep_timers(const KeyRows& key, const Row& string, const std::vector<Dot>& replaced, bool ends,
                 Delta& delta) {
  Part* part = string.timers.empty() ? nullptr : find_part(delta, string_row());
  if (part == nullptr) return;
  const auto is_void = [&](const Dot& dot) {
    const auto continues_it = [&](const Live& l) {
      return has_root(l, dot) && find(part->live, l.dot) != nullptr;
    };
    const Live* kept = find(part->live, dot);
    return !is_awaited(key, string, dot) &&
           (kept == nullptr || is_stub(*kept) || find(key.stubs(), dot) != nullptr) &&
           std::ranges::none_of(string.live, continues_it);
  };
  std::vector<Dot> stand;
  for (const Timer& timer : string.timers) {
    const bool stands = find(part->live, timer.dot) != nullptr;
    const bool waits = timer.names.empty()
                           ? stands || (!string.context.empty() && !ends)
                           : (stands && timer.is_closed()) || !std::ranges::all_of(timer.names, is_void);
    if (waits && !std::ranges::binary_search(replaced, timer.dot)) stand.push_back(timer.dot);
  }
  for (const Timer& timer : string.timers)
    std::erase_if(part->live, [&](const Live& l) { return l.dot == timer.dot; });
  for (const Dot& dot : stand) let_stand(*part, dot);
}

size_t record_expiry(const KeyRows& key, const RowName& name, const Row& stored, const Live& l,
                     Delta& delta) {
  if (l.is_head() || l.until_ms <= key.replica().time() || canary("expiry_not_journalled")) return 0;
  JournalRecord record = data_type(name.tag).record(stored, l);
  record.until_ms = std::min(l.until_ms, key.replica().time() + kExpiryRecordMs);
  if (find_part(delta, name_of(record)) != nullptr) return 0;
  delta.parts.push_back(journal_part(delta.dot(), record));
  delta.parts.back().live.front().since_ms = key.replica().time();
  return delta.parts.back().subject.size();
}

void spare_expired(const Replica& replica, Delta& delta) {
  if (!replica.dated() || !replica.read_time().keeps_expired()) return;
  const KeyState key(replica, delta.key, KeyState::to_read);
  const bool items_have_ended = key.lifetimes().items_ended_at() != 0;
  if (deletes_key(delta)) {
    if (std::ranges::any_of(kCollections, [&](const Collection& one) { return key.holds(one); })) return;
    if (key.expired() || key.has_item_rows() || has_passed_timers(key))
      std::erase_if(delta.parts, [](const Part& part) {
        return part.name.tag == RowTag::header || is_item(part.name.tag) || is_delete_mark(part);
      });
    return;
  }
  for (Part& part : delta.parts)
    if (items_have_ended ? is_item_with_value(part.name.tag)
                         : part.name.tag == RowTag::field && replica.passed() != 0 &&
                               any_field_ttl(key.stored(part.name).live))
      leave_expired_item(key, part);
}

void date(const Replica& replica, Delta& delta, std::optional<uint64_t> until_ms, bool with_context) {
  const KeyState key(replica, delta.key, KeyState::to_read);
  const uint64_t until = until_ms ? *until_ms : key.deadline();
  bool adds = false;  // True if the delta adds a total or an item.
  bool increments = false;
  for (Part& part : delta.parts) {
    if (part.name.tag == RowTag::journal || part.name.tag == RowTag::extent) continue;
    if (part.name.tag == RowTag::field) leave_field_timers(key, part);
    for (Live& l : part.live) {
      if (l.standing || l.is_field_timer || is_stub(l)) continue;
      l.until_ms = until;
      adds = adds || part.name.tag != RowTag::string;
      increments = increments || (l.is_total() && !is_item(part.name.tag));
    }
  }
  if (deletes_key(delta)) release_anchors(delta);
  if (!replica.dated()) return;
  const Row string = key.stored_string();
  const bool overwrites = find_part(delta, string_row()) != nullptr;
  const bool begins = adds && key.type() == Type::none;
  const bool renews = !deletes_key(delta) && replica.read_time().keeps_expired();
  if (with_context) leave_timers_of_rest(key, delta);
  const std::vector<Dot> replaced =
      begins ? timers_of_earlier_life(key, string, increments, renews) : std::vector<Dot>();
  if (renews) {
    renew(key, string, begins, delta);
  } else if (!deletes_key(delta)) {
    remove_expired_with(key, delta);
  }
  keep_timers(key, string, replaced, overwrites && !timers_outlive_writes(), delta);
  if (with_context && overwrites) leave_extensions(key, string, *find_part(delta, string_row()));
  if (overwrites) leave_early_timers(key, *find_part(delta, string_row()));
  if (renews) keep_anchors(key, string, delta);
  if (overwrites) retire_layers(key, string, delta);
  if (replica.origin().records_basis && (!string.timers.empty() || key.has_item_rows()))
    close_early_timers(key, string, delta);
}

// A string that has never had a TTL gets no mark, and at most a basis.
void mark_kept_ttl(const Replica& replica, Delta& delta) {
  Part* part = find_part(delta, string_row());
  if (part == nullptr) return;
  const auto value = std::ranges::find_if(part->live, &Live::is_added);
  if (value == part->live.end()) return;
  const KeyState key(replica, delta.key, KeyState::to_read);
  uint64_t since_ms = value->until_ms == kNever ? kNever : value->hlc.wall_ms();
  for (const Live& l : key.string().live)
    if (l.keeps_ttl()) since_ms = std::min(since_ms, l.since_ms);
  for (const Timer& timer : key.lifetimes().timers())
    if (key.has_value() && !timer.of_items && !timer.is_closed() && key.lifetimes().is_in_force(timer))
      since_ms = std::min(since_ms, timer.since.wall_ms());
  if (since_ms != kNever) value->since_ms = since_ms;
  give_basis_to_string(key, *value);
  leave_early_timers(key, *part);
  unmark_beside_longer_timer(replica, delta);
}

void unmark_beside_longer_timer(const Replica& replica, Delta& delta) {
  Part* part = find_part(delta, string_row());
  if (part == nullptr || part->live.size() < 2) return;
  const auto value = std::ranges::find_if(part->live, &Live::is_added);
  if (value == part->live.end() || !value->keeps_ttl()) return;
  const Row string = KeyState(replica, delta.key, KeyState::to_read).stored_string();
  for (const Timer& timer : string.timers)
    if (!timer.of_items && !timer.is_closed() && timer.until_ms > value->until_ms &&
        find(part->live, timer.dot) != nullptr)
      value->since_ms = 0;
}

// A total has a mark only after a marked timer, which proves that all nodes read format 12.
void unmark_ttls(Delta& delta) {
  const auto unmark = [](std::vector<Part>& parts) {
    for (Part& part : parts)
      for (Live& l : part.live)
        if (l.is_added() && !l.is_total()) l.since_ms = 0;
  };
  unmark(delta.parts);
  for (Section& section : delta.more) unmark(section.parts);
}

void add_timer(const Replica& replica, Delta& delta, uint64_t until_ms, Hlc hlc) {
  Timer timer{.dot = delta.dot(), .since = hlc, .until_ms = until_ms, .of_items = true};
  if (replica.read_time().keeps_expired()) {
    TimerScope& scope = timer.scope.emplace(TimerScope{.seen = join(replica.clock(), delta.dots)});
    scope.renews = has_passed_timers(KeyRows(replica, delta.key));
    scope.trusts_marks = replica.origin().records_basis;
    const auto first = std::ranges::find_if(
        delta.parts, [](const Part& part) { return is_item(part.name.tag) && !part.live.empty(); });
    if (first != delta.parts.end()) {
      scope.anchor_row = first->name;
      scope.anchor = timer.dot;
    }
  }
  auto string = std::ranges::lower_bound(delta.parts, string_row(), {}, &Part::name);
  if (string == delta.parts.end() || string->name != string_row())
    string = delta.parts.insert(string, Part{.name = string_row()});
  insert_sorted(string->timers, std::move(timer));
}

// The update changes only the string row, and keeps all visible values. The new timer replaces the unexpired
// timers of the same values. It inherits their earliest `since`, and the other siblings that they name.
Result<Mutation> set_deadline(const Replica& replica, KeyView name, uint64_t until_ms, const Dot& dot,
                              Hlc hlc) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  const Type type = key.type();
  if (type == Type::none || (until_ms == kNever && key.deadline() == kNever)) return Mutation{};
  const Row string = key.stored_string();
  const std::vector<Live>& siblings = key.string().live;

  Timer timer{dot, hlc, until_ms, !key.has_value(), {}};
  // EXPIRE of a string supersedes only other timers and no values, because a newer value may be in flight.
  Part part;
  part.name = string_row();
  if (siblings.empty()) part = key.seen_part(string_row(), key.string());
  for (const Live& l : siblings)
    if (!canary("expiry_forgets_values")) timer.names.push_back(l.dot);
  for (const Live& l : siblings)
    if (l.timed) timer.since = std::min(timer.since, l.hlc);
  if (siblings.empty()) key.leave_timers(part);
  std::vector<Dot> replaced, overwritten;
  std::vector<const Timer*> predecessors;
  // A sibling from a transaction of SET and EXPIRE counts as a timer only until another timer names it.
  for (const Timer& implied : key.lifetimes().timers())
    if (find(siblings, implied.dot) != nullptr && std::ranges::binary_search(implied.names, implied.dot))
      predecessors.push_back(&implied);
  for (const Timer& before : string.timers) {
    const auto is_seen = [&](const Dot& named) { return !is_awaited(key, string, named); };
    if (!key.lifetimes().is_in_force(before) || before.of_items != timer.of_items ||
        (siblings.empty() && !std::ranges::all_of(before.names, is_seen)))
      continue;
    // With the `since` of a closed timer, the new timer would revive values that have expired after the
    // delete. The closed timer then goes only if it ends later, and no value needs its `since`.
    if (!before.is_closed() || (!key.expired() && !has_passed_timers(key))) {
      predecessors.push_back(&before);
      timer.since = std::min(timer.since, before.since);
    } else if (before.until_ms <= until_ms || !awaited_by(key, *before.scope).empty() ||
               depends_on_closed_timers(key, string)) {
      continue;
    }
    replaced.push_back(before.dot);
    part.extra.insert(before.dot);
    if (siblings.empty()) continue;
    if (before.until_ms == kNever && replica.origin().records_basis) overwritten.push_back(before.dot);
    for (const Dot& named : before.names) {
      if (!key.clock().contains(named)) {
        if (!key.replica().is_retired(named.actor.node)) timer.names.push_back(named);
      } else if (string.find(named) == nullptr) {
        overwritten.push_back(named);
      }
    }
  }
  for (const Live& l : siblings)
    for (const BasisWrite& root : l.basis)
      if (string.find(root.dot) == nullptr) overwritten.push_back(root.dot);
  inherit_overwritten(std::move(overwritten), timer.names);
  std::ranges::sort(timer.names);
  timer.names.erase(std::unique(timer.names.begin(), timer.names.end()), timer.names.end());
  const bool keeps = replica.read_time().keeps_expired();
  if (keeps) timer.scope = scope_of_timer(key, predecessors, dot.actor);
  if (keeps && siblings.empty()) leave_expired(key, string, part);
  part.timers.push_back(std::move(timer));

  Mutation out;
  out.count = 1;
  Delta delta = key.begin_delta(dot);
  delta.contexts.push_back(key.clock());
  delta.parts.push_back(std::move(part));
  if (siblings.empty()) keep_timers(key, string, replaced, false, delta);
  if (!keeps) remove_expired_with(key, delta);
  out.delta = std::move(delta);
  return out;
}

}  // namespace atolldb::crdt
