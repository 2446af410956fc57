#include "crdt/rows/lifetimes.h"

#include <algorithm>
#include <optional>

#include "crdt/base/canary.h"
#include "crdt/bits/sketch.h"
#include "crdt/rows/extent_ids.h"
#include "crdt/rows/field_ttls.h"

namespace atolldb::crdt {

namespace {

bool is_before(Hlc stamp, uint64_t until_ms) {
  return until_ms == kNever || stamp < Hlc::from_wall(until_ms);
}

// Whether a value had not expired by then. What was given later is about another life of the key.
bool lived_at(Hlc stamp, const Live& l) { return is_before(stamp, l.until_ms); }

bool names(const Timer& timer, const Dot& dot) { return std::ranges::binary_search(timer.names, dot); }

bool is_about(const Timer& timer, RowTag tag, const Live& l) {
  return timer.of_items == is_item(tag) && lived_at(timer.since, l);
}

// A sibling that got its expiry time from an EXPIRE in its own update counts as a timer, too.
Timer timer_of(const Live& timed) {
  TimerScope scope{.renews = timed.renewed_ms != 0};
  scope.seen.insert(timed.dot);
  return {timed.dot, timed.hlc, timed.until_ms, false, {timed.dot}, std::move(scope)};
}

// Whether the writer of `timer` had seen the closed timer, and had to leave it in place (rule 14).
bool follows(const Timer& timer, const Timer& closed) {
  return closed.is_closed() && timer.dot != closed.dot && timer.of_items == closed.of_items && timer.scope &&
         timer.scope->seen.contains(closed.dot);
}

// Returns the time that a closed timer gives to a total or item. An EXPIRE that has seen both shortens that
// time, unless a concurrent timer ends later. A timer that began while the closed timer kept the value
// alive extends the time, because that timer cannot reach the value by itself. `timers` is sorted by `since`.
uint64_t end_by_closed(const std::vector<Timer>& timers, const Timer& closed, const Live& l) {
  const auto overrules = [&](const Timer& timer) {
    return follows(timer, closed) && timer.scope->seen.contains(l.dot);
  };
  uint64_t until_ms = closed.until_ms;
  for (const Timer& timer : timers)
    if (overrules(timer)) until_ms = std::min(until_ms, timer.until_ms);
  uint64_t extended_ms = 0;
  for (const Timer& timer : timers) {
    if (timer.of_items != closed.of_items || !is_before(timer.since, until_ms)) continue;
    if (timer.is_closed() && !overrules(timer)) continue;
    until_ms = std::clamp(timer.until_ms, until_ms, closed.until_ms);
    if (!lived_at(timer.since, l)) extended_ms = std::max(extended_ms, timer.until_ms);
  }
  return std::max(until_ms, extended_ms);
}

uint64_t kin_of(const Live& l) {
  if (l.is_head()) return canary("head_expires_alone") ? 0 : family_of(l) | 2;
  return is_sketch(l.value) && !canary("sketch_expires_alone") ? 1 : 0;
}

bool is_removed(const EarlierSum& earlier, const std::optional<Baseline>& baseline) {
  return baseline && earlier.counter <= baseline->counter;
}

void raise_baseline(RowTag tag, Row& row, const Actor& actor, const Baseline& observed) {
  if (is_item(tag))
    join_baseline(row.baselines, actor, observed);
  else
    row.baseline = later(row.baseline, observed);
}

}  // namespace

bool timers_outlive_writes() { return canary("timer_outlives_write"); }

bool depends_on_anchor(const Timer& timer, const Live& l) {
  return timer.scope && !timer.is_closed() && l.renewed_ms < timer.until_ms && timer.until_ms < l.until_ms &&
         lived_at(timer.since, l) && !timer.scope->seen.contains(l.dot);
}

Lifetimes::Lifetimes(const Row& string, uint64_t now_ms, HoldsAnchor holds_anchor,
                     const std::vector<Dot>& rootless)
    : now_ms_(now_ms), timers_(string.timers), holds_anchor_(std::move(holds_anchor)) {
  const auto is_rootless = [&rootless](const Live& l) { return std::ranges::count(rootless, l.dot) > 0; };
  for (const Live& l : string.live) {
    const auto names_it = [&](const Timer& timer) { return names(timer, l.dot); };
    if (l.timed && !is_rootless(l) && std::ranges::none_of(string.timers, names_it))
      timers_.push_back(timer_of(l));
  }
  if (timers_.empty() && string.live.size() < 2) return;
  for (const Live& l : string.live)
    siblings_.push_back({l.dot, l.hlc, l.until_ms, l.renewed_ms,
                         canary("kept_ttl_not_extended") ? 0 : l.since_ms, kin_of(l), false, is_rootless(l)});
  for (size_t i = 0; i < siblings_.size(); ++i) siblings_[i].is_reached_by_root = name_by_root(string, i);
  for (size_t i = 0; i < siblings_.size(); ++i)
    if (name_created(string, i)) siblings_[i].is_reached_by_root = true;
  for (size_t i = siblings_.size(); i-- > 0;)
    if (is_stub(string.live[i])) siblings_.erase(siblings_.begin() + static_cast<ptrdiff_t>(i));
  std::ranges::sort(timers_, {}, &Timer::since);
}

// A write that has created the string would have kept the TTL of any value that it had found (rule 12). Adds
// a timer that gives `l` the first such TTL, unless a timer names `l` already. Returns whether it has added
// one.
bool Lifetimes::name_created(const Row& string, size_t sibling) {
  const Live& l = string.live[sibling];
  const auto names_it = [&](const Timer& timer) { return names(timer, l.dot); };
  if (l.until_ms != kNever || !l.was_created_before(kNever) || std::ranges::any_of(timers_, names_it))
    return false;
  Timer first;
  const auto is_first = [&](uint64_t end_ms) {
    return end_ms < first.until_ms && l.was_created_before(end_ms);
  };
  for (size_t i = 0; i < siblings_.size(); ++i) {
    const Live& other = string.live[i];
    const uint64_t end_ms = named_end(other.dot, other.until_ms);
    if (is_stub(other) || !siblings_[i].affects(siblings_[sibling]) || !is_first(end_ms)) continue;
    first = timer_of(other);
    first.until_ms = end_ms;
  }
  for (const Timer& timer : string.timers)
    if (timer.names.empty() && !timer.of_items && timer.scope && is_first(timer.until_ms) &&
        holds_anchor_(*timer.scope))
      first = timer;
  if (first.until_ms == kNever) return false;
  first.names = {l.dot};
  timers_.push_back(std::move(first));
  return true;
}

// Adds a timer that names `l` for each timer or sibling that has given a TTL to the root of `l` (rule 12).
// Returns whether only such timers name `l`.
bool Lifetimes::name_by_root(const Row& string, size_t sibling) {
  const Live& l = string.live[sibling];
  if (l.until_ms != kNever || l.basis.empty()) return false;
  const auto names_it = [&](const Timer& timer) { return names(timer, l.dot); };
  const bool is_seen = std::ranges::any_of(timers_, names_it);
  const size_t before = timers_.size();
  for (const Timer& timer : string.timers) {
    const bool is_of_counter = timer.names.empty() && !timer.of_items && timer.scope && !timer.scope->renews;
    const auto has_seen = [&](const BasisWrite& root) {
      return is_of_counter ? timer.scope->seen.contains(root.dot) : names(timer, root.dot);
    };
    if (!timer.is_closed() && !names_it(timer) && std::ranges::any_of(l.basis, has_seen))
      timers_.emplace_back(timer).names = {l.dot};
  }
  for (size_t i = 0; i < siblings_.size(); ++i) {
    const Live& other = string.live[i];
    const auto names_other = [&](const Timer& timer) { return names(timer, other.dot); };
    if (other.until_ms != kNever && l.shares_root_with(other) && siblings_[i].affects(siblings_[sibling]) &&
        std::ranges::none_of(string.timers, names_other))
      timers_.emplace_back(timer_of(other)).names = {l.dot};
  }
  return !is_seen && timers_.size() > before;
}

// A timer reaches what its writer had seen, and every value whose life it does not shorten. It shortens the
// life of another value only while the key has not been deleted or replaced behind the writer's back. The
// proof of that is a sibling that the timer names, or else the timer's anchor.
Lifetimes::Reach Lifetimes::reach(size_t index, RowTag tag, const Live& l) const {
  const Timer& timer = timers_[index];
  if (!is_about(timer, tag, l)) return Reach::none;
  const bool has_seen = timer.scope && timer.scope->seen.contains(l.dot);
  if (timer.is_closed()) return has_seen ? Reach::known : Reach::none;
  const auto is_named = [&](const Sibling& one) {
    return !one.is_rootless && (has_seen || lived_at(one.hlc, l)) && names(timer, one.dot);
  };
  if (!timer.names.empty() && std::ranges::none_of(siblings_, is_named)) return Reach::none;
  if (has_seen) return Reach::known;
  if (timer.until_ms <= l.renewed_ms) return Reach::none;
  if (!timer.scope || timer.until_ms >= l.until_ms || canary("timer_takes_unseen")) return Reach::known;
  return !timer.names.empty() || is_anchored(index) ? Reach::concurrent : Reach::unanchored;
}

bool Lifetimes::is_anchored(size_t index) const {
  anchored_.resize(timers_.size());
  std::optional<bool>& anchored = anchored_[index];
  const std::optional<TimerScope>& scope = timers_[index].scope;
  if (!anchored) anchored = !scope || holds_anchor_(*scope);
  return *anchored;
}

// The latest time wins. A timer of a new life skips the values that earlier timers had ended by then, unless
// a later timer revives them. An unanchored timer counts only if it ends after `shortened_to_ms`.
std::optional<Lifetimes::Expiry> Lifetimes::latest_timer(RowTag tag, const Live& l,
                                                         uint64_t shortened_to_ms) const {
  std::optional<Expiry> given;
  const auto renews = [](const Timer& timer) { return timer.scope && timer.scope->renews; };
  const auto counts = [&](size_t i, Reach how) {
    return how != Reach::none && (how != Reach::unanchored || timers_[i].until_ms > shortened_to_ms);
  };
  size_t revived_by = timers_.empty() ? 0 : timers_.size() - 1;
  while (revived_by > 0 && (renews(timers_[revived_by]) || !counts(revived_by, reach(revived_by, tag, l))))
    --revived_by;
  for (size_t i = 0; i < timers_.size(); ++i) {
    const Timer& timer = timers_[i];
    if (given && i > revived_by && !is_before(timer.since, given->until_ms)) break;
    const Reach how = reach(i, tag, l);
    if (!counts(i, how)) continue;
    if (!given) given = Expiry{0, true};
    given->until_ms =
        std::max(given->until_ms, timer.is_closed() ? end_by_closed(timers_, timer, l) : timer.until_ms);
    given->is_concurrent = given->is_concurrent && how == Reach::concurrent;
  }
  return given;
}

// A timer needs no anchor to extend a life that another timer has shortened. Otherwise the earlier of two
// concurrent TTLs would end a part of the key.
std::optional<Lifetimes::Expiry> Lifetimes::given_by_timers(RowTag tag, const Live& l) const {
  std::optional<Expiry> given = latest_timer(tag, l, kNever);
  const auto is_later = [&](const Timer& timer) { return timer.until_ms > given->until_ms; };
  if (given && std::ranges::any_of(timers_, is_later))
    given->until_ms = latest_timer(tag, l, given->until_ms).value_or(*given).until_ms;
  return given;
}

bool Lifetimes::timers_have_ended(RowTag tag, const Live& l) const {
  const std::optional<Expiry> given = given_by_timers(tag, l);
  return given && given->until_ms <= now_ms_;
}

uint64_t Lifetimes::named_end(const Dot& sibling, uint64_t own_ms) const {
  std::optional<uint64_t> latest;
  for (const Timer& timer : timers_) {
    const auto overrules = [&](const Timer& other) { return follows(other, timer) && names(other, sibling); };
    if (names(timer, sibling) && std::ranges::none_of(timers_, overrules))
      latest = std::max(latest.value_or(0), timer.until_ms);
  }
  return latest.value_or(own_ms);
}

Lifetimes::Expiry Lifetimes::expiry_by_timers(RowTag tag, const Live& l) const {
  if (timers_.empty() || tag == RowTag::journal || tag == RowTag::extent) return {l.until_ms};
  if (tag == RowTag::string) return {is_stub(l) ? kNever : named_end(l.dot, l.until_ms)};
  std::optional<Expiry> given = given_by_timers(tag, l);
  if (!given) return {l.until_ms};
  if (l.superseded && given->until_ms >= l.until_ms && !canary("kept_anchor_extended")) return {l.until_ms};
  const auto is_nameless = [](const Timer& timer) { return timer.names.empty(); };
  if (is_item(tag) || (timers_outlive_writes() && std::ranges::all_of(timers_, is_nameless))) return *given;
  for (size_t i = 0; i < timers_.size(); ++i)
    if (timers_[i].is_closed() && reach(i, tag, l) == Reach::known &&
        end_by_closed(timers_, timers_[i], l) == given->until_ms)
      return *given;
  // A total lasts as long as a sibling that no timer had seen, but no longer than by itself. Otherwise the
  // EXPIRE of a counter would take increments from a concurrent SET for which TTL answers no expiry time.
  const uint64_t by_timers = given->until_ms;
  for (const Sibling& one : siblings_) {
    const bool named = std::ranges::any_of(
        timers_, [&](const Timer& timer) { return is_about(timer, tag, l) && names(timer, one.dot); });
    if (!named && !one.is_rootless && lived_at(one.hlc, l) && one.renewed_ms < by_timers)
      given->until_ms = std::max(given->until_ms, std::min(one.until_ms, l.until_ms));
  }
  given->is_concurrent = given->is_concurrent && given->until_ms < l.until_ms;
  return *given;
}

// A sibling that has kept a TTL lasts as long as each timer and each other such sibling that began before its
// end (rule 11). Concurrent HyperLogLogs are one value, so they extend each other however they were written
// (docs/internals/replication.md, rule 53). So do the heads of one family (rule 84).
uint64_t Lifetimes::extended_end(const Sibling& sibling) const {
  const bool keeps = sibling.since_ms != 0 || sibling.is_reached_by_root;
  uint64_t until_ms = named_end(sibling.dot, sibling.until_ms);
  for (uint64_t before = 0; before != until_ms && (keeps || sibling.kin != 0);) {
    before = until_ms;
    for (const Timer& timer : timers_)
      if ((keeps ? !timer.of_items : !timer.names.empty()) && !timer.is_closed() &&
          is_before(timer.since, until_ms))
        until_ms = std::max(until_ms, timer.until_ms);
    for (const Sibling& other : siblings_) {
      if (!other.affects(sibling)) continue;
      const bool is_united = sibling.kin != 0 && sibling.kin == other.kin && is_before(other.hlc, until_ms) &&
                             other.renewed_ms < until_ms;
      if (is_united || (keeps && other.since_ms != 0 && other.since_ms < until_ms))
        until_ms = std::max(until_ms, named_end(other.dot, other.until_ms));
    }
  }
  return until_ms;
}

// The extension of a sibling also applies to the increments that count on top of that sibling.
Lifetimes::Expiry Lifetimes::expiry_of_value(RowTag tag, const Live& l) const {
  Expiry out = expiry_by_timers(tag, l);
  for (const Sibling& one : siblings_) {
    if (tag == RowTag::string && one.dot == l.dot) return {extended_end(one), one.is_reached_by_root};
    if (tag != RowTag::total || one.is_rootless || one.since_ms == 0 || one.since_ms >= out.until_ms)
      continue;
    const uint64_t named_ms = named_end(one.dot, one.until_ms), extended_ms = extended_end(one);
    if (l.renewed_ms < named_ms && named_ms < extended_ms) out.until_ms = std::max(out.until_ms, extended_ms);
  }
  return out;
}

// If the TTL of an earlier life turns out to have been extended, the key had not expired. All later
// increments then count on top of that life, and last at least as long.
Lifetimes::Expiry Lifetimes::expiry_by_key(RowTag tag, const Row& row, const Live& l) const {
  Expiry out = expiry_of_value(tag, l);
  if (l.earlier.empty()) return out;
  const std::optional<Baseline> baseline = row.baseline_of(l.dot.actor);
  bool is_extended = false;
  for (const EarlierSum& earlier : l.earlier) {
    if (is_removed(earlier, baseline)) continue;
    const Live then{.dot = {l.dot.actor, earlier.counter},
                    .until_ms = earlier.until_ms,
                    .renewed_ms = earlier.until_ms - 1};
    const uint64_t until_ms =
        earlier.by_field_ttl ? field_deadline(row, l, earlier) : expiry_of_value(tag, then).until_ms;
    if (!earlier.by_field_ttl) out.until_ms = std::max(out.until_ms, until_ms);
    is_extended = is_extended || until_ms > now_ms_;
    if (is_extended) continue;
    out.expired_sum = Baseline{earlier.counter, earlier.sum};
    out.expired_sum_ms = std::max(out.expired_sum_ms, until_ms);
  }
  return out;
}

// A field timer is no value, and never expires by itself.
Lifetimes::Expiry Lifetimes::expiry_of(RowTag tag, const Row& row, const Live& l) const {
  Expiry out = l.is_field_timer ? Expiry() : expiry_by_key(tag, row, l);
  out.of_key_ms = out.until_ms;
  if (tag != RowTag::field || l.is_field_timer) return out;
  out.of_field_ms = field_deadline(row, l);
  out.is_concurrent = out.of_key_ms < out.of_field_ms
                          ? out.is_concurrent
                          : out.of_field_ms != kNever && has_only_concurrent_ttl(row, l);
  out.until_ms = std::min(out.of_key_ms, out.of_field_ms);
  return out;
}

std::optional<uint64_t> Lifetimes::of_items() const {
  std::optional<uint64_t> latest;
  for (const Timer& timer : timers_)
    if (timer.of_items) latest = std::max(latest.value_or(0), timer.until_ms);
  return latest;
}

bool Lifetimes::items_may_outlive() const {
  const std::optional<uint64_t> latest = of_items();
  for (size_t i = 0; i < timers_.size(); ++i)
    if (timers_[i].of_items && timers_[i].until_ms == latest && is_in_force(timers_[i]) && is_anchored(i))
      return false;
  return latest.value_or(kNever) != kNever;
}

uint64_t Lifetimes::items_ended_at() const {
  uint64_t latest = 0;
  for (const Timer& timer : timers_)
    if (timer.of_items && !is_in_force(timer)) latest = std::max(latest, timer.until_ms);
  return latest;
}

bool Lifetimes::have_expired(const ItemWrites& items) const {
  const uint64_t ended_ms = items_ended_at();
  const auto may_extend = [&](const Timer& timer) {
    return timer.of_items && is_in_force(timer) &&
           (!timer.scope || !timer.scope->renews || is_before(timer.since, ended_ms));
  };
  if (ended_ms == 0 || !items.is_complete || std::ranges::any_of(timers_, may_extend)) return false;
  return std::ranges::all_of(items.bounds, [&](const ItemWrites::Bound& bound) {
    const auto has_ended_it = [&](const Timer& timer) {
      if (!timer.of_items || is_in_force(timer)) return false;
      return timer.scope ? bound.is_seen_by(*timer.scope) : items.renewed_ms < timer.until_ms;
    };
    return bound.until_ms <= ended_ms || std::ranges::any_of(timers_, has_ended_it);
  });
}

// An anchored timer also ends the items that it had not seen, unless a timer in force may extend items.
bool Lifetimes::have_ended(const ItemWrites& items) const {
  if (have_expired(items)) return true;
  if (!items.is_complete || !have_expired({})) return false;
  for (size_t i = 0; i < timers_.size(); ++i) {
    const Timer& timer = timers_[i];
    if (timer.of_items && !is_in_force(timer) && items.renewed_ms < timer.until_ms && is_anchored(i))
      return true;
  }
  return false;
}

bool Lifetimes::strip(const RowName& name, Row& row, const DotSet& clock) {
  bool changed = !row.timers.empty() || std::ranges::any_of(row.live, &Live::timed);
  const auto note_seen = [&](const Dot& dot) {
    if (!clock.contains(dot)) row.context.insert(dot);
  };
  for (const Timer& timer : row.timers) note_seen(timer.dot);
  row.timers.clear();
  // The expiry time of a field's value can depend on the other values, which the second loop changes.
  std::vector<Expiry> expiries;
  const auto is_dependent = [](const Live& l) { return l.is_total() || !l.basis.empty(); };
  if (std::ranges::any_of(row.live, is_dependent) && row.live.size() > 1 && any_field_ttl(row.live))
    for (const Live& l : row.live) expiries.push_back(expiry_of(name.tag, row, l));
  for (size_t i = 0; i < row.live.size(); ++i) {
    Live& l = row.live[i];
    const Expiry expiry = expiries.empty() ? expiry_of(name.tag, row, l) : expiries[i];
    changed = changed || l.field_until_ms != expiry.of_field_ms;
    // Siblings can give each other an expiry time without any timer, and no merge may store that time. Items
    // are exempt, because no merge takes their stripped rows over, and walks would encode each item again.
    changed = changed || (l.until_ms != expiry.of_key_ms && !is_item(name.tag));
    l.until_ms = expiry.of_key_ms;
    if (!l.is_field_timer) l.field_until_ms = expiry.of_field_ms;
    if (l.earlier.empty()) continue;
    changed = true;
    passed_ = std::max(passed_, expiry.expired_sum_ms);
    if (expiry.expired_sum) raise_baseline(name.tag, row, l.dot.actor, *expiry.expired_sum);
    const std::optional<Baseline> baseline = row.baseline_of(l.dot.actor);
    std::erase_if(l.earlier, [&](const EarlierSum& earlier) { return !is_removed(earlier, baseline); });
  }
  const auto has_expired = [&](const Live& l) {
    const uint64_t until_ms = l.is_field_timer ? 0 : std::min(l.until_ms, l.field_until_ms);
    if (until_ms > now_ms_) return false;
    passed_ = std::max(passed_, until_ms);
    if (l.is_total())
      raise_baseline(name.tag, row, l.dot.actor, {l.dot.counter, l.sum});
    else
      note_seen(l.dot);
    return changed = true;
  };
  std::erase_if(row.live, has_expired);
  if (row.live.empty()) row.subject.clear();
  return changed;
}

}  // namespace atolldb::crdt
