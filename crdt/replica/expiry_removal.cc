// Builds the updates that remove expired values (rules 6 and 7 of tests/model/EXPIRY.md). The coordinator
// decides up to which expiry time a removal is safe, and sets the replica's time accordingly.
#include <algorithm>
#include <tuple>

#include "crdt/base/canary.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/rows/field_index.h"

namespace atolldb::crdt {

namespace {

constexpr uint64_t kLookAgainMs = 60'000, kNextPortionMs = 500;
constexpr size_t kItemsOfRemoval = 10'000;
// Clients may be using the key again after its expiry, so each update that removes items must merge quickly.
constexpr size_t kItemsOfPortion = 1'000, kRecordBytesOfPortion = 4U << 20;
constexpr uint64_t kPortionPauseMs = 50;
// In rare cases, the items of a collection expire one by one while the key itself has not expired. A write in
// the old format then checks this many items, and a background removal checks kItemsOfRemoval items. The
// remaining items go when the whole key expires.
constexpr size_t kItemsOfWrite = 100;
constexpr size_t kFieldsOfPortion = 256;
// A hash stays in the expiry index for as long as it has field timers (see index_field_deadline()).
constexpr uint64_t kLookAtFieldsMs = 86'400'000;

bool timer_removals_overtake() { return canary("timer_removal_overtakes"); }

// A clear repeats the baselines of removed counters until those are dropped (rule 13).
bool has_many_idle_rows(const KeyState& key, RowTag tag) {
  constexpr size_t kIdleRowsMax = 100'000;
  size_t idle = 0;
  const auto count = [&idle](BytesView, BytesView row) { return holds_live(row) || ++idle <= kIdleRowsMax; };
  key.replica().rows().walk(tag_begin(key.prefix(), tag), tag_end(key.prefix(), tag), std::cref(count));
  return idle > kIdleRowsMax;
}

// Returns when to check a key again if `timer` survives a removal. A timer that has expired, or whose values
// have not arrived, is polled, because it can go once the missing updates arrive or turn out to be lost.
uint64_t next_look(const KeyState& key, const Timer& timer, uint64_t now_ms) {
  const bool is_alone = key.type() == Type::none;
  if (!key.lifetimes().is_in_force(timer) || (is_alone && (!timer.names.empty() || timer.is_closed())))
    return now_ms + kLookAgainMs;
  // The timer of an overwritten value goes with the key's last item, whose removal adds no index entry.
  const auto is_held = [&](const Dot& named) { return key.string().find(named) != nullptr; };
  if (timer.names.empty() || std::ranges::any_of(timer.names, is_held)) return timer.until_ms;
  return std::min(timer.until_ms, (now_ms / kLookAtFieldsMs + 2) * kLookAtFieldsMs);
}

// Whether the key has timers from both before and after an expiry. The later timer has seen items that an
// earlier, concurrent timer made expire, so ItemWrites cannot prove that no item needs a journal record.
bool has_several_lives(const Lifetimes& of_key) {
  const auto renews = [](const Timer& timer) { return timer.scope && timer.scope->renews; };
  return of_key.timers().size() > 1 && std::ranges::any_of(of_key.timers(), renews);
}

// Returns, in order, one time for each expired timer of a counter or collection. The time is the timer's
// expiry time, except that concurrent timers all get the latest expiry time among them.
std::vector<uint64_t> ends_of_lives(const Lifetimes& of_key) {
  std::vector<uint64_t> ends;
  size_t life = 0;  // the index in `ends` of the first timer of the current concurrent group
  for (const Timer& timer : of_key.timers()) {
    if (!timer.names.empty() || of_key.is_in_force(timer)) continue;
    if (!ends.empty() && timer.since >= Hlc::from_wall(ends.back())) life = ends.size();
    ends.push_back(std::max(ends.empty() ? 0 : ends.back(), timer.until_ms));
    std::fill(ends.begin() + static_cast<ptrdiff_t>(life), ends.end(), ends.back());
  }
  return ends;
}

// Builds one update that removes the values of a key whose expiry time lies in (from_ms, to_ms].
class Removal {
 public:
  Removal(const KeyState& key, const Dot& dot, uint64_t from_ms, uint64_t to_ms, IdleTimers* idle = nullptr)
      : replica_(key.replica()),
        key_(key),
        string_(key.stored_string()),
        from_ms_(from_ms),
        to_ms_(to_ms),
        idle_(idle),
        delta_(key.begin_delta(dot)) {}

  // Removes lives between other lives. A value stays if it needs no journal record, stays expired without the
  // removed timers, and `may_be_extended`. A total that continues an earlier life always may be extended.
  void take_lives(bool may_be_extended) {
    Row string = string_;
    std::erase_if(string.timers,
                  [this](const Timer& timer) { return timer.names.empty() && is_due(timer.until_ms); });
    remaining_.emplace(string, replica_.time(), [this](const TimerScope& scope) {
      return is_anchored(replica_, key_.prefix(), scope);
    });
    may_be_extended_ = may_be_extended;
    take_values(kItemsOfRemoval);
    keep_anchors(key_, string, delta_);
  }

  // Removes the key's expired values and timers. It examines only `items_max` items of each collection,
  // unless a timer of the collection has expired.
  void take_values(size_t items_max) {
    const bool is_whole = from_ms_ == 0 && key_.type() == Type::none;
    take_row(string_row(), string_);
    take_rows(RowTag::total, SIZE_MAX);
    const bool has_all_fields = from_ms_ == 0 && key_.has_item_rows() && take_due_fields();
    if (key_.has_item_rows() && !(is_whole && needs_no_item_records())) {
      const bool has_ended = key_.lifetimes().items_ended_at() != 0;
      for (const Collection& one : kCollections)
        if (one.tag != RowTag::extent && (one.tag != RowTag::field || !has_all_fields))
          take_rows(one.tag, has_ended ? SIZE_MAX : items_max);
    }
    const bool is_last_portion = !is_full();
    if (is_last_portion)
      for (const auto& [name, row] : anchors_) take_row(name, row);
    if (!is_whole) spare_needed_rows();
    if (!is_last_portion) return;
    is_whole ? take_whole_key() : take_timers();
  }

  void take_expired_records() { take_rows(RowTag::journal, SIZE_MAX); }

  Expired finish() {
    if (is_full()) next_ms_ = std::min(next_ms_, replica_.time() + kPortionPauseMs);
    const Part* part = find_part(delta_, string_row());
    for (const Timer& timer : string_.timers) {
      const bool is_seen = part != nullptr && (part->context == 0 || part->extra.contains(timer.dot));
      if (is_seen && find(part->live, timer.dot) == nullptr && find(part->timers, timer.dot) == nullptr)
        removes_any_ = true;
      else if (kept_timers_.contains(timer.dot))  // Each look walks the key, so the timer is not polled.
        next_ms_ = std::min(next_ms_, (replica_.time() / kLookAtFieldsMs + 2) * kLookAtFieldsMs);
      else
        next_ms_ = std::min(next_ms_, next_look(key_, timer, replica_.time()));
    }
    if (!removes_any_) return {std::nullopt, next_ms_};
    if (delta_.contexts.empty()) delta_.contexts.push_back(key_.clock());
    retire_layers(key_, string_, delta_);
    sort_parts(delta_.parts);
    return {std::move(delta_), next_ms_, has_more_};
  }

 private:
  bool is_due(uint64_t until_ms) const { return from_ms_ < until_ms && until_ms <= to_ms_; }
  // Whether only the field's own TTL has ended the value, or an earlier part of its sum.
  bool has_ended_by_field_ttl(const Live& l, const Lifetimes::Expiry& expiry) const {
    return !is_due(expiry.of_key_ms) &&
           (is_due(expiry.of_field_ms) || (expiry.expired_sum && has_field_ttl(l)));
  }
  bool is_full() const {
    return delta_.parts.size() >= kItemsOfPortion || record_bytes_ >= kRecordBytesOfPortion;
  }

  // Whether it is certain, without a walk, that no item expired through an EXPIRE that had not seen it.
  bool needs_no_item_records() const {
    if (key_.lifetimes().items_ended_at() == 0) return true;
    return !has_several_lives(key_.lifetimes()) &&
           std::ranges::all_of(kCollections, [&](const Collection& one) {
             return one.tag == RowTag::extent ||
                    replica_.counts().have_expired(replica_, key_.prefix(), one.tag);
           });
  }

  void record_expired_head(const Live& head) {
    if (head.until_ms <= replica_.time() || canary("expired_extents_not_journalled")) return;
    const size_t before = delta_.parts.size();
    loss_of_whole(key_, ExtentString::of_expired(key_, head))
        .journal(delta_, replica_.time() + kExpiryRecordMs);
    if (delta_.parts.size() > before) delta_.parts.back().live.front().since_ms = replica_.time();
    unite_parts(delta_);
  }

  // Leaves the expired rows in place on which unexpired items depend, and looks at them again a day later.
  void spare_needed_rows() {
    const size_t spared = std::erase_if(delta_.parts, [this](const Part& part) {
      return is_item(part.name.tag) && collection_type(part.name.tag).outlasts_expiry(key_, part.name);
    });
    if (spared == 0) return;
    removes_any_ = !delta_.parts.empty();
    next_ms_ = std::min(next_ms_, removes_any_ ? replica_.time() + kPortionPauseMs
                                               : (to_ms_ / kLookAtFieldsMs + 2) * kLookAtFieldsMs);
  }

  bool is_anchor(const RowName& name) const {
    return std::ranges::any_of(
        string_.timers, [&](const Timer& timer) { return timer.scope && timer.scope->anchor_row == name; });
  }

  // Removes a portion of the fields whose own TTL has ended. Returns false if other fields may have expired.
  bool take_due_fields() {
    const FieldIndex index(replica_.rows(), key_.prefix());
    if (index.empty()) return false;
    std::optional<std::vector<RowId>> due = index.due(to_ms_, kFieldsOfPortion);
    const std::optional<uint64_t> next_ms = index.next_after(to_ms_);
    // The time of the next look is rounded, so that several entries of the key in the expiry index become
    // one.
    const uint64_t pause_ms = !due || !next_ms || !due->empty() ? kLookAgainMs : kLookAtFieldsMs;
    next_ms_ = std::min({next_ms_, next_ms.value_or(kNever), (to_ms_ / pause_ms + 2) * pause_ms});
    if (!due || !next_ms) {
      key_.note_broken_index();
      return false;
    }
    due_fields_ = std::move(*due);
    for (const RowId& id : due_fields_) take_item({RowTag::field, id}, key_.stored({RowTag::field, id}));
    has_more_ = due_fields_.size() >= kFieldsOfPortion / 2;
    const auto by_key = replica_.counts().first_expiry(replica_, key_.prefix(), RowTag::field);
    next_ms_ = std::min(next_ms_, by_key.value_or(kNever));
    return by_key.has_value();
  }

  void take_item(const RowName& name, Row&& row) {
    replica_.sweeps().strip(key_.prefix(), name, row);
    if (is_anchor(name))
      anchors_.emplace_back(name, std::move(row));
    else
      take_row(name, row);
  }

  // Returns false if a third region may still need the timer for a value that is gone here.
  bool release_timer(const RowName& name, const Row& row, const Dot& timer,
                     const std::vector<Dot>& names) const {
    const auto is_held = [&row](const Dot& named) {
      return std::ranges::any_of(row.live, [&](const Live& l) {
        return l.is_total() ? l.dot.actor == named.actor && l.started <= named.counter
                            : l.dot == named || l.builds_on(named);
      });
    };
    return idle_ == nullptr || std::ranges::all_of(names, is_held) || timer_removals_overtake() ||
           idle_->release(name, timer);
  }

  // Makes the part remove the timers that the rest of the field does not need, unless their values may still
  // arrive. A timer beside unexpired totals stays, because it may have to extend increments in flight.
  void take_field_timers(Row rest, Part& part) const {
    if (part.extra.empty() && part.baselines.empty() && std::ranges::any_of(rest.live, &Live::is_total))
      return;
    const Row stored = rest;
    std::erase_if(rest.live, [&](const Live& l) { return !l.is_total() && part.extra.contains(l.dot); });
    row_type(RowTag::field).merge(part, rest);
    const auto may_arrive = [&](const Dot& named) { return is_awaited(key_, stored, named); };
    // A timer in force also waits for the other regions' watermarks, which the look at time 1 has not
    // awaited.
    const auto is_recent = [this](const Live& l) {
      return !l.is_field_timer && !l.is_total() && l.hlc.wall_ms() > to_ms_;
    };
    const bool may_overtake =
        (to_ms_ == 1 || std::ranges::any_of(rest.live, is_recent)) && !timer_removals_overtake();
    for (const Live& timer : take_idle_timers(rest))
      if (std::ranges::none_of(names_in(timer), may_arrive) &&
          !(may_overtake && timer.field_until_ms > to_ms_) &&
          release_timer(part.name, stored, timer.dot, names_in(timer)))
        part.extra.insert(timer.dot);
  }

  void take_rows(RowTag tag, size_t rows_max) {
    const bool has_timers = !key_.lifetimes().timers().empty();
    const auto visit = [&](BytesView row_key, BytesView bytes) {
      if (rows_max-- == 0 || is_full()) return false;
      if (!has_timers && !is_dated(bytes)) return true;
      const RowName name = name_in(row_key);
      if (tag != RowTag::field || !std::binary_search(due_fields_.begin(), due_fields_.end(), name.id))
        take_item(name, decode_stored(name, bytes));
      return true;
    };
    key_.walk_stored(tag, std::cref(visit));
  }

  // Whether `l` is a total that outlasts this removal, and would lose its TTL with the field's other values.
  bool needs_whole_field(const RowName& name, const Row& row, const Live& l) const {
    if (!has_only_concurrent_ttl(row, l)) return false;
    const uint64_t until_ms = field_deadline(row, l);
    if (is_due(until_ms)) return is_needed_as_anchor(key_, name, row, l);
    return until_ms != kNever && std::ranges::any_of(row.live, [&](const Live& timer) {
             return timer.is_field_timer && is_due(timer.field_until_ms) && decides_about(timer, row, l);
           });
  }

  // Keeps each closed timer through which a timer in force extends a value beyond `own_ms` (rule 14).
  void keep_closed_timers(RowTag tag, const Dot& value, uint64_t own_ms) {
    const Lifetimes& of_key = key_.lifetimes();
    for (const Timer& closed : string_.timers) {
      if (!closed.is_closed() || closed.of_items != is_item(tag) || !closed.scope->seen.contains(value))
        continue;
      const auto needs_it = [&](const Timer& timer) {
        return timer.of_items == closed.of_items && of_key.is_in_force(timer) &&
               own_ms <= timer.since.wall_ms() && timer.since.wall_ms() < closed.until_ms;
      };
      if (std::ranges::any_of(of_key.timers(), needs_it)) kept_timers_.insert(closed.dot);
    }
  }

  // Adds a part that removes only the row's expired values and expired increments.
  void take_row(const RowName& name, const Row& row) {
    Part part{.name = name};
    const bool keeps_field = name.tag == RowTag::field && std::ranges::any_of(row.live, [&](const Live& l) {
                               return needs_whole_field(name, row, l);
                             });
    for (const Live& l : row.live) {
      const Lifetimes::Expiry expiry = key_.lifetimes().expiry_of(name.tag, row, l);
      // The end of one field must not take the key's TTL away from other fields.
      if (has_ended_by_field_ttl(l, expiry) && (keeps_field || is_needed_as_anchor(key_, name, row, l)))
        continue;
      if (!is_due(expiry.until_ms)) {
        next_ms_ = std::min(next_ms_, expiry.until_ms);
        // A concurrent delete can take an extension away without a new entry in the expiry index.
        if (l.keeps_ttl() && l.until_ms <= to_ms_)
          next_ms_ = std::min(next_ms_, (to_ms_ / kLookAtFieldsMs + 2) * kLookAtFieldsMs);
        if (from_ms_ == 0 && expiry.expired_sum) part.raise_baseline(l.dot.actor, *expiry.expired_sum);
        keep_closed_timers(name.tag, l.dot, l.until_ms);
        for (const EarlierSum& earlier : l.earlier) {
          if (earlier.until_ms > to_ms_) next_ms_ = std::min(next_ms_, earlier.until_ms);
          keep_closed_timers(name.tag, {l.dot.actor, earlier.counter}, earlier.until_ms);
        }
        continue;
      }
      if (l.is_head() && from_ms_ != 0) continue;
      const bool continues_life = !l.earlier.empty() && l.earlier.front().until_ms <= from_ms_;
      if (remaining_ && (may_be_extended_ || continues_life) && !expiry.is_concurrent &&
          remaining_->has_passed(remaining_->expiry_of(name.tag, row, l).until_ms))
        continue;
      l.is_total() ? part.raise_baseline(l.dot.actor, {l.dot.counter, l.sum}) : part.extra.insert(l.dot);
      if (expiry.is_concurrent && l.is_head()) record_expired_head(l);
      if (expiry.is_concurrent) record_bytes_ += record_expiry(key_, name, row, l, delta_);
    }
    if (std::ranges::any_of(row.live, &Live::is_field_timer)) take_field_timers(row, part);
    if (part.extra.empty() && !part.baseline && part.baselines.empty()) return;
    removes_any_ = true;
    delta_.parts.push_back(std::move(part));
  }

  // The whole key has expired, so the update becomes a DEL, plus the journal records collected so far.
  void take_whole_key() {
    removes_any_ =
        removes_any_ || std::ranges::any_of(kCollections, [&](const Collection& one) {
          return key_.has_item_rows() && one.tag != RowTag::extent && key_.has_items_at_any_time(one.tag);
        });
    Delta whole = key_.remove_all(delta_.dot());
    keep_timers(key_, string_, {}, false, whole);
    if (replica_.origin().records_basis) close_early_timers(key_, string_, whole);
    // All timers of the expired life have arrived, so only a timer that stays needs a mark.
    if (find_part(whole, string_row())->live.empty()) std::erase_if(whole.parts, is_delete_mark);
    for (Part& part : delta_.parts)
      if (part.name.tag == RowTag::journal) whole.parts.push_back(std::move(part));
    delta_ = std::move(whole);
  }

  // Removes obsolete timers. A timer stays while a value to which it applies may still arrive. A timer in
  // force stays even if its values are overwritten, because a third region may still lack the overwrite.
  void take_timers() {
    if (find_part(delta_, string_row()) == nullptr) delta_.parts.push_back({.name = string_row()});
    DotSet& removed = find_part(delta_, string_row())->extra;
    const auto is_void = [&](const Dot& dot) {
      const auto continues_it = [&](const Live& l) { return has_root(l, dot) && !removed.contains(l.dot); };
      if (std::ranges::any_of(string_.live, continues_it)) return false;
      return string_.find(dot) != nullptr ? removed.contains(dot) : !is_awaited(key_, string_, dot);
    };
    for (const Timer& timer : string_.timers) {
      const auto may_extend = [&](const Live& l) {
        return l.keeps_ttl() && !removed.contains(l.dot) &&
               (key_.lifetimes().is_in_force(timer) ||
                (l.until_ms < timer.until_ms && key_.string().find(l.dot) != nullptr));
      };
      if (!timer.of_items && std::ranges::any_of(string_.live, may_extend)) continue;
      if (kept_timers_.contains(timer.dot)) continue;
      const bool goes =
          timer.names.empty()
              ? is_due(timer.until_ms) && (from_ms_ != 0 || string_.context.empty())
              : !key_.lifetimes().is_in_force(timer) && std::ranges::all_of(timer.names, is_void);
      if (goes && release_timer(string_row(), string_, timer.dot, timer.names)) removed.insert(timer.dot);
    }
    if (removed.empty()) std::erase_if(delta_.parts, [](const Part& p) { return p.name == string_row(); });
  }

  const Replica& replica_;
  const KeyState& key_;
  const Row string_;  // the stored string row, including timers and expired values
  const uint64_t from_ms_, to_ms_;
  IdleTimers* const idle_;
  Delta delta_;
  std::optional<Lifetimes> remaining_;  // the timers that survive the removal; set by take_lives()
  // Rows with a timer's anchor go in the last batch, because the timer needs them to expire the other items.
  std::vector<std::pair<RowName, Row>> anchors_;
  std::vector<RowId> due_fields_;
  DotSet kept_timers_;
  uint64_t next_ms_ = kNever;
  size_t record_bytes_ = 0;
  bool removes_any_ = false, may_be_extended_ = false, has_more_ = false;
};

// A total whose timers have passed lasts as long as a sibling that those timers had not seen. Without the
// timers, the total would outlive that sibling. Returns the first expiry time of such a total.
std::optional<uint64_t> end_of_total_beside_sibling(const KeyState& key) {
  const Lifetimes& of_key = key.lifetimes();
  std::optional<uint64_t> first;
  if (of_key.timers().empty() || key.string().live.empty()) return first;
  for (const HeldRow& total : key.totals()) {
    if (total.row.live.empty()) continue;
    const Row stored = key.stored(total.name);
    const Live& l = stored.live.front();
    const uint64_t until_ms = of_key.expiry_of(RowTag::total, stored, l).until_ms;
    if (until_ms < l.until_ms && of_key.timers_have_ended(RowTag::total, l))
      first = std::min(first.value_or(kNever), until_ms);
  }
  return first;
}

Expired remove_expired_values(const KeyState& key, const Dot& dot, IdleTimers* idle) {
  const Replica& replica = key.replica();
  const uint64_t look_again_ms = (replica.time() / kLookAgainMs + 2) * kLookAgainMs;
  // The list is copied, because the search for dependents reads the key again.
  for (const Timer& timer : std::vector(key.lifetimes().timers()))
    if (relies_on_expired(key, timer)) return {std::nullopt, std::min(timer.until_ms, look_again_ms)};
  if (const std::optional<uint64_t> end_ms = end_of_total_beside_sibling(key))
    return {std::nullopt, std::min(*end_ms, look_again_ms)};
  for (const Collection& one : kCollections) {
    if (!one.has_values || one.tag == RowTag::extent || !key.has_item_rows() || key.type() != Type::none)
      continue;
    if (replica.named_items().find(tag_begin(key.prefix(), one.tag)) != nullptr)
      continue;  // Few items of this collection hold totals, so one clear can list them all.
    if (key.lifetimes().items_ended_at() != 0 &&
        (has_several_lives(key.lifetimes()) ||
         !replica.counts().have_expired(replica, key.prefix(), one.tag)))
      continue;  // Some items may need journal records.
    // A clear must list every counter, so portions go first until one small clear suffices.
    if (std::optional<Delta> portion = key.remove_counters(one.tag, kItemsOfRemoval, dot))
      return {std::move(portion), replica.time() + kNextPortionMs};
    if (has_many_idle_rows(key, one.tag)) return {std::nullopt, replica.time() + kLookAgainMs};
  }
  Removal removal(key, dot, 0, replica.time(), idle);
  removal.take_values(kItemsOfRemoval);
  removal.take_expired_records();
  return removal.finish();
}

}  // namespace

Expired remove_expired(const Replica& replica, KeyView name, const Dot& dot, IdleTimers* idle) {
  const KeyState key(replica, name, KeyState::to_read);
  Expired out = remove_expired_values(key, dot, idle);
  out.has_marked_layers = key.has_item_rows() && !marks_of(key).empty();
  return out;
}

// A *life* of a key lasts from its creation to its expiry. Another region can have extended only a life that
// overlaps the region's Unheard period. The lives at both ends of each period stay, and those between the
// ends lose only their timers. The first life and the latest lives stay, too. One call removes the longest
// run of consecutive other lives.
std::optional<Delta> remove_surplus_lives(const Replica& replica, KeyView name, const Dot& dot,
                                          const std::vector<Unheard>& regions) {
  const KeyState key(replica, name, KeyState::to_read);
  const std::vector<uint64_t> ends = ends_of_lives(key.lifetimes());
  if (ends.size() < 2 * kExpiredLivesKept) return std::nullopt;
  size_t first = 1, count = 0;  // the longest run of removable lives, as a range of `ends`
  for (size_t i = 1, run = 0; i <= ends.size() - kExpiredLivesKept; ++i) {
    const auto is_during_life = [&](uint64_t ms) { return ends[i - 1] <= ms && ms < ends[i]; };
    const auto borders = [&](const Unheard& period) {
      return is_during_life(period.from_ms) || is_during_life(period.until_ms);
    };
    run = std::ranges::any_of(regions, borders) ? 0 : run + 1;
    if (run > count) std::tie(first, count) = std::pair(i + 1 - run, run);
  }
  if (count == 0) return std::nullopt;
  const uint64_t from_ms = ends[first - 1], to_ms = ends[first + count - 1];
  const auto overlaps = [&](const Unheard& period) {
    return period.from_ms < to_ms && from_ms <= period.until_ms;
  };
  Removal removal(key, dot, from_ms, to_ms);
  removal.take_lives(std::ranges::any_of(regions, overlaps) && !canary("heard_life_removed"));
  return removal.finish().delta;
}

// Nodes of version 0.4 and older cannot store expired values beside a key's new values. While the cluster has
// such nodes, every write therefore removes the key's expired values, as writes on those nodes do.
void remove_expired_with(const KeyState& key, Delta& delta) {
  if (!key.altered() && !key.has_item_rows()) return;
  Removal removal(key, delta.dot(), 0, key.replica().time());
  removal.take_values(kItemsOfWrite);
  if (const std::optional<Delta> removed = removal.finish().delta) delta = coalesce(*removed, delta);
}

bool may_hide_extended(const Replica& replica) {
  return replica.passed() != 0 && replica.origin().regions > 1;
}

// The parts name single values, so spare_expired() leaves them alone.
size_t discard_expired(const KeyRows& key, const std::vector<RowName>& items, const Dot& dot,
                       Mutation& write) {
  std::vector<Part> parts;
  for (const RowName& name : items) {
    if (write.delta && std::ranges::binary_search(write.delta->parts, name, {}, &Part::name)) continue;
    if (!key.get(name).value_or(Row()).live.empty() || !key.has_item_at_any_time(name)) continue;
    Part& part = parts.emplace_back(Part{.name = name});
    for (const Row row = key.stored(name); const Live& l : row.live)
      l.is_total() ? part.raise_baseline(l.dot.actor, {l.dot.counter, l.sum}) : part.extra.insert(l.dot);
  }
  if (parts.empty()) return 0;
  if (!write.delta) {
    write.delta.emplace(key.begin_delta(dot)).contexts.push_back(key.clock());
    write.is_change = false;
  }
  std::ranges::move(parts, std::back_inserter(write.update().parts));
  sort_parts(write.update().parts);
  return parts.size();
}

}  // namespace atolldb::crdt
