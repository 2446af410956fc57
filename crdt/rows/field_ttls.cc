#include "crdt/rows/field_ttls.h"

#include <utility>

#include "crdt/base/canary.h"
#include "crdt/encoding/codec.h"

namespace atolldb::crdt {

namespace {

bool is_named_by(const Live& timer, const Dot& dot) {
  for (size_t at = 0; at < timer.value.size(); at += kDotBytes)
    if (unpack_dot(BytesView(timer.value).substr(at, kDotBytes)) == dot) return true;
  return canary("field_timer_takes_unseen");
}

std::optional<uint64_t> latest_that_names(const Row& row, const Dot& dot) {
  std::optional<uint64_t> latest;
  for (const Live& timer : row.live)
    if (timer.is_field_timer && is_named_by(timer, dot))
      latest = std::max(latest.value_or(0), timer.field_until_ms);
  return latest;
}

// Whether `giver`, a timer or sibling, has given a TTL to the root of `l`, which has none itself (rule 12).
bool reaches_by_root(const Live& giver, const Live& l) {
  if (l.basis.empty() || l.field_until_ms != kNever || giver.is_closed_timer()) return false;
  const auto is_named = [&](const BasisWrite& root) { return is_named_by(giver, root.dot); };
  return giver.is_field_timer ? std::ranges::any_of(l.basis, is_named)
                              : giver.field_until_ms != kNever && l.shares_root_with(giver);
}

bool holds_write(const Row& row, const Dot& dot) {
  return std::ranges::any_of(row.live, [&](const Live& l) {
    if (!l.is_total()) return (l.dot == dot || l.builds_on(dot)) && !l.is_field_timer && !l.superseded;
    return l.dot.actor == dot.actor && l.started <= dot.counter && dot.counter <= l.dot.counter &&
           row.baseline_of(dot.actor).value_or(Baseline{}).counter < dot.counter;
  });
}

// Returns the latest time that is given to the value or to its root.
std::optional<uint64_t> given_deadline(const Row& row, const Live& l) {
  std::optional<uint64_t> latest = latest_that_names(row, l.dot);
  for (const Live& giver : row.live)
    if (reaches_by_root(giver, l) && (giver.is_field_timer || !latest_that_names(row, giver.dot)))
      latest = std::max(latest.value_or(0), giver.field_until_ms);
  return latest;
}

// A write that has created the field would have kept the TTL of any value that it had found (rule 12).
// Returns whether `giver`, a timer or sibling, holds such a TTL for `l`.
bool reaches_created(const Live& giver, const Row& row, const Live& l) {
  if (giver.field_until_ms == kNever || l.field_until_ms != kNever ||
      !l.was_created_before(giver.field_until_ms))
    return false;
  // The expiry of the whole key ends the TTLs of its fields.
  if (giver.is_total() || giver.superseded || (giver.renewed_ms == 0 && giver.hlc.wall_ms() < l.renewed_ms))
    return false;
  if (!giver.is_field_timer) return !latest_that_names(row, giver.dot);
  return holds_write(row, giver.dot) ||
         std::ranges::any_of(names_in(giver), [&](const Dot& named) { return holds_write(row, named); });
}

bool is_reached_only_by_root(const Row& row, const Live& l) {
  const auto reaches = [&](const Live& giver) {
    return reaches_by_root(giver, l) || reaches_created(giver, row, l);
  };
  return !l.basis.empty() && std::ranges::any_of(row.live, reaches) && !latest_that_names(row, l.dot);
}

uint64_t named_deadline(const Row& row, const Live& l) {
  if (l.is_field_timer) return l.field_until_ms;
  if (const std::optional<uint64_t> given = given_deadline(row, l)) return *given;
  uint64_t first_ms = l.field_until_ms;
  for (const Live& giver : row.live)
    if (reaches_created(giver, row, l)) first_ms = std::min(first_ms, giver.field_until_ms);
  return first_ms;
}

// Whether the value only repeats the TTL that its writer had found.
bool repeats_ttl(const Live& l) { return l.is_total() || l.keeps_ttl(); }

// A sibling that has kept a TTL stands for the timers that it has replaced. Other values return kNever.
uint64_t extends_from(const Live& l) {
  if (l.is_field_timer) return l.is_closed_timer() ? kNever : l.hlc.wall_ms();
  return l.keeps_ttl() ? l.since_ms : kNever;
}

// A timer also extends unexpired values that it had not seen. It skips a total whose key has expired in
// between.
uint64_t extended_by_timers(const Row& row, const Live& l, uint64_t until_ms) {
  for (uint64_t before = 0; std::exchange(before, until_ms) != until_ms;)
    for (const Live& other : row.live)
      if (const uint64_t from_ms = extends_from(other);
          from_ms < until_ms && (!l.is_total() || l.renewed_ms <= from_ms))
        until_ms = std::max(until_ms, named_deadline(row, other));
  return until_ms;
}

// A timer ends an unseen total only while the row holds a write that the timer had seen, which proves that no
// concurrent update has deleted the field. An increment of the timer's own update has the timer's dot.
bool ends_unseen(const Live& timer, const Row& row, const Live& l) {
  if (!timer.is_field_timer || timer.since_ms == 0 || timer.field_until_ms == kNever) return false;
  if (!l.is_total() || l.field_until_ms != kNever || canary("field_timer_spares_total")) return false;
  if (timer.field_until_ms <= l.since_ms || timer.since_ms < l.renewed_ms || latest_that_names(row, l.dot))
    return false;
  // An HPERSIST has seen the increments of its own update without naming them.
  if (const Live* first = row.find(l.dot); first != nullptr && first->is_field_timer) return false;
  return holds_write(row, timer.dot) ||
         std::ranges::any_of(names_in(timer), [&](const Dot& named) { return holds_write(row, named); });
}

// A total that a concurrent timer ends still lasts as long as the siblings on top of which it counts.
uint64_t concurrent_deadline(const Row& row, const Live& total) {
  uint64_t by_timers = kNever;
  for (const Live& timer : row.live)
    if (ends_unseen(timer, row, total)) by_timers = std::min(by_timers, timer.field_until_ms);
  if (by_timers == kNever) return kNever;
  uint64_t until_ms = by_timers;
  for (const Live& l : row.live)
    if (!l.is_total() && !l.is_field_timer && !l.superseded && l.hlc.wall_ms() < by_timers)
      until_ms = std::max(until_ms, named_deadline(row, l));
  return until_ms;
}

// Visits the expiry times of the total's earlier sums that the field's TTL has ended, and that are still
// stored.
template <typename Visit>
void visit_ended_sums(const Row& row, const Live& total, const Visit& visit) {
  for (const EarlierSum& earlier : total.earlier)
    if (earlier.by_field_ttl &&
        row.baseline_of(total.dot.actor).value_or(Baseline{}).counter < earlier.counter)
      visit(field_deadline(row, total, earlier));
}

std::vector<uint64_t> all_field_deadlines(const Row& row) {
  std::vector<uint64_t> out;
  for (const Live& l : row.live) {
    if (!l.is_field_timer) out.push_back(field_deadline(row, l));
    visit_ended_sums(row, l, [&](uint64_t until_ms) { out.push_back(until_ms); });
  }
  return out;
}

bool names_any_value(const Live& timer, const Row& row) {
  return std::ranges::any_of(row.live, [&](const Live& l) {
    return !l.is_field_timer && (is_named_by(timer, l.dot) || reaches_by_root(timer, l));
  });
}

}  // namespace

std::vector<Dot> names_in(const Live& timer) {
  std::vector<Dot> out;
  for (size_t at = 0; at < timer.value.size(); at += kDotBytes)
    out.push_back(unpack_dot(BytesView(timer.value).substr(at, kDotBytes)));
  return out;
}

void set_names(Live& timer, std::vector<Dot> names) {
  std::ranges::sort(names);
  names.erase(std::unique(names.begin(), names.end()), names.end());
  timer.value.clear();
  for (const Dot& name : names) timer.value.append(pack(name).data(), kDotBytes);
}

// The increments after an extended sum last at least as long as that sum.
uint64_t field_deadline(const Row& row, const Live& l) {
  uint64_t until_ms = named_deadline(row, l);
  if (!repeats_ttl(l) && !is_reached_only_by_root(row, l)) return until_ms;
  if (until_ms == kNever) until_ms = concurrent_deadline(row, l);
  if (until_ms == kNever) return kNever;
  visit_ended_sums(row, l, [&](uint64_t of_sum) { until_ms = std::max(until_ms, of_sum); });
  return extended_by_timers(row, l, until_ms);
}

uint64_t field_deadline(const Row& row, const Live& total, const EarlierSum& earlier) {
  const uint64_t given = latest_that_names(row, {total.dot.actor, earlier.counter}).value_or(0);
  return extended_by_timers(row, total, std::max(given, earlier.until_ms));
}

bool has_only_concurrent_ttl(const Row& row, const Live& l) {
  return concurrent_deadline(row, l) != kNever || is_reached_only_by_root(row, l);
}

uint64_t since_of_sibling(const Row& row, uint64_t now_ms) {
  uint64_t since_ms = kNever;
  for (const Live& l : row.live)
    if ((has_field_ttl(l) || l.keeps_ttl()) && !l.is_closed_timer() && field_deadline(row, l) > now_ms)
      since_ms = std::min({since_ms, now_ms, extends_from(l)});
  return since_ms == kNever ? 0 : since_ms;
}

// The time outlasts the passed timers, because their removal may reach another region after the increment.
uint64_t since_of_total(const Row& row, uint64_t now_ms) {
  uint64_t since_ms = 0;
  for (const Live& l : row.live) {
    if (l.is_total()) since_ms = std::max(since_ms, l.since_ms);
    if (l.is_field_timer && l.since_ms != 0 && l.field_until_ms <= now_ms)
      since_ms = std::max(since_ms, now_ms);
  }
  return since_ms;
}

bool decides_about(const Live& timer, const Row& row, const Live& l) {
  return !l.is_field_timer &&
         (is_named_by(timer, l.dot) || reaches_by_root(timer, l) ||
          (reaches_created(timer, row, l) && timer.field_until_ms <= field_deadline(row, l)) ||
          (ends_unseen(timer, row, l) && timer.field_until_ms <= field_deadline(row, l)) ||
          (repeats_ttl(l) && field_deadline(row, l) == timer.field_until_ms));
}

std::vector<Live> take_idle_timers(Row& row) {
  const std::vector<uint64_t> deadlines = all_field_deadlines(row);
  std::vector<Live> idle;
  for (size_t i = row.live.size(); i-- > 0;) {
    if (!row.live[i].is_field_timer || names_any_value(row.live[i], row)) continue;
    Live timer = std::move(row.live[i]);
    row.live.erase(row.live.begin() + static_cast<ptrdiff_t>(i));
    insert_sorted(all_field_deadlines(row) == deadlines ? idle : row.live, std::move(timer));
  }
  return idle;
}

// A timer whose values are gone is due at once, which the time 1 stands for.
std::optional<FieldTimes> field_times(const Row& row) {
  if (!any_field_ttl(row.live)) return std::nullopt;
  FieldTimes out{kNever, 1};
  for (const uint64_t until_ms : all_field_deadlines(row))
    out = {std::min(out.first_ms, until_ms), std::max(out.last_ms, until_ms)};
  const auto is_idle = [&](const Live& l) { return l.is_field_timer && !names_any_value(l, row); };
  if (std::ranges::none_of(row.live, repeats_ttl) && std::ranges::any_of(row.live, is_idle)) out.first_ms = 1;
  return out;
}

}  // namespace atolldb::crdt
