// The anchors of timers (rules 1, 4 and 5 of tests/model/EXPIRY.md). A timer's *anchor* is a value that the
// EXPIRE had seen; its presence shows that no concurrent update has deleted the key. The timer shortens the
// TTL of a value that it had not seen, a *dependent*, only while the key holds the anchor. This file chooses
// anchors, and keeps expired anchors in place so that their dependents stay expired.
#include <algorithm>
#include <tuple>

#include "crdt/base/canary.h"
#include "crdt/replica/expiry_rules.h"

namespace atolldb::crdt {

namespace {

// choose_anchor() considers at most this many items of a collection.
constexpr size_t kAnchorSample = 8;
// may_have_dependents() examines at most this many items of each collection.
constexpr size_t kItemsSearchedForDependents = 64;

// Returns a sibling's dot, or for a total the dot from which its increments have not been deleted.
Dot first_dot(const Row& row, const Live& l) {
  if (!l.is_total()) return l.dot;
  const std::optional<Baseline> baseline = row.baseline_of(l.dot.actor);
  return {l.dot.actor,
          baseline && !baseline->is_folded() ? std::max(l.started, baseline->counter + 1) : l.started};
}

// Returns the value in `row` that is the timer's anchor, or the total that includes the anchor, or null.
const Live* find_anchor(const Row& row, const TimerScope& scope) {
  const auto found = std::ranges::find_if(
      row.live, [&](const Live& l) { return first_dot(row, l) <= scope.anchor && scope.anchor <= l.dot; });
  return found == row.live.end() ? nullptr : &*found;
}

bool anchor_has_expired(const KeyRows& key, const TimerScope& scope) {
  const Row row = key.stored(scope.anchor_row);
  const Live* anchor = find_anchor(row, scope);
  const Lifetimes& of_key = key.lifetimes();
  return anchor != nullptr &&
         of_key.has_passed(of_key.expiry_of(scope.anchor_row.tag, row, *anchor).until_ms);
}

bool writes_row(const Delta& delta, const RowName& name) {
  return std::ranges::binary_search(delta.parts, name, {}, &Part::name);
}

// Picks the oldest value as the anchor, because every concurrent delete should have seen the anchor. Values
// of the timer's own actor are the last choice, because they may not have been replicated yet.
class AnchorChoice {
 public:
  explicit AnchorChoice(const Actor& own) : own_(own) {}

  void consider(const RowName& name, const Row& row, const Live& l) {
    const Dot dot = first_dot(row, l);
    const Age age{dot.actor == own_, dot.actor == own_ ? dot.counter : l.hlc.value, dot, name};
    if (!oldest_ || age < *oldest_) oldest_ = age;
  }
  void give_to(TimerScope& scope) const {
    if (oldest_) std::tie(std::ignore, std::ignore, scope.anchor, scope.anchor_row) = *oldest_;
  }

 private:
  using Age = std::tuple<bool, uint64_t, Dot, RowName>;

  Actor own_;
  std::optional<Age> oldest_;
};

// Whether an item that `delta` does not write may expire only because the timer's anchor exists. The search
// is bounded, so the answer is also true if the collection is too large to search.
bool may_have_dependents(const KeyState& key, const Timer& timer, const Delta& delta) {
  bool found = false;
  size_t left = 0;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const RowName name = name_in(row_key);
    if (!holds_live(bytes) || writes_row(delta, name)) return true;
    Row row = decode_stored(name, bytes);
    key.replica().sweeps().strip(key.prefix(), name, row);
    found = std::ranges::any_of(row.live, [&](const Live& l) { return depends_on_anchor(timer, l); });
    return !found && --left > 0;
  };
  return std::ranges::any_of(kCollections, [&](const Collection& one) {
    if (!key.replica().counts().may_outlive(key.prefix(), one.tag, timer)) return false;
    left = kItemsSearchedForDependents;
    key.walk_stored(one.tag, std::cref(visit));
    return found || left == 0;
  });
}

}  // namespace

bool holds_anchor(const Replica& replica, BytesView prefix, const TimerScope& scope) {
  if (scope.anchor.counter == 0) return false;
  Row row = stored_row(replica.rows(), prefix, scope.anchor_row);
  replica.sweeps().strip(prefix, scope.anchor_row, row);
  return find_anchor(row, scope) != nullptr;
}

void choose_anchor(const KeyState& key, const Actor& own, TimerScope& scope) {
  AnchorChoice choice(own);
  for (const HeldRow& total : key.totals())
    for (const Live& l : total.row.live) choice.consider(total.name, total.row, l);
  size_t left = kAnchorSample;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    if (!holds_live(bytes)) return true;
    const RowName name = name_in(row_key);
    const Row row = decode_stored(name, bytes);
    for (const Live& l : row.live) choice.consider(name, row, l);
    return --left > 0;
  };
  if (!key.has_value())
    key.walk_items(find_collection(&Collection::type, key.type())->tag, {}, std::cref(visit));
  choice.give_to(scope);
}

// Makes a write that overwrites an expired anchor keep that anchor, so that the items which expired through
// it stay expired. If an unexpired anchor is overwritten, the timer stops applying to such items. Reissuing
// the timer with another anchor is no alternative: other regions would see a concurrent EXPIRE.
void keep_anchors(const KeyState& key, const Row& string, Delta& delta) {
  if (canary(Canary::anchor_not_kept)) return;
  for (const Timer& timer : string.timers) {
    if (!timer.of_items || !timer.scope || timer.until_ms > key.replica().time()) continue;
    Part* part = find_part(delta, timer.scope->anchor_row);
    if (part == nullptr || (part->context == Part::kNoContext && part->extra.empty())) continue;
    if (holds_anchor(key.replica(), key.prefix(), *timer.scope) && anchor_has_expired(key, *timer.scope) &&
        may_have_dependents(key, timer, delta))
      leave_expired_item(key, *part);
  }
}

}  // namespace atolldb::crdt
