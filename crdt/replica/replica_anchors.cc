// The anchors of timers (rules 1, 4 and 5 of tests/model/EXPIRY.md). A timer shortens the life of a value
// that its writer had not seen only while the key holds the timer's anchor. Such a value is a *dependent* of
// the anchor. This file chooses anchors, and keeps writes of an anchor's row from affecting the dependents.
#include <algorithm>
#include <tuple>

#include "crdt/base/canary.h"
#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

namespace {

// An anchor is chosen among so many items.
constexpr size_t kAnchorSample = 8;
// A write of an anchor's row searches so many items for dependents.
constexpr size_t kItemsSearchedForDependents = 64;

// Returns the first dot that counts of a sibling or total.
Dot first_dot(const Row& row, const Live& l) {
  if (!l.is_total()) return l.dot;
  const std::optional<Baseline> baseline = row.baseline_of(l.dot.actor);
  return {l.dot.actor,
          baseline && !baseline->is_folded() ? std::max(l.started, baseline->counter + 1) : l.started};
}

// Returns the value of the anchor's row that is the anchor or includes it, or null.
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

}  // namespace

// The anchor should be a value that every concurrent delete has seen, so it is the oldest one. The values of
// the timer's own actor come last, because they may not have left the node.
class AnchorChoice {
 public:
  explicit AnchorChoice(const Actor& own) : own_(own) {}

  void consider(const RowName& name, const Row& row, const Live& l) {
    const Dot dot = first_dot(row, l);
    const Age age{dot.actor == own_, dot.actor == own_ ? dot.counter : l.hlc.value, dot, name};
    if (!oldest_ || age < *oldest_) oldest_ = age;
    ++considered_;
  }
  size_t considered() const { return considered_; }
  void give_to(TimerScope& scope) const {
    if (oldest_) std::tie(std::ignore, std::ignore, scope.anchor, scope.anchor_row) = *oldest_;
  }

 private:
  using Age = std::tuple<bool, uint64_t, Dot, RowName>;

  Actor own_;
  std::optional<Age> oldest_;
  size_t considered_ = 0;
};

struct Replica::Dependents {
  bool may_exist = false;
  AnchorChoice successor;  // the value that could become the timer's anchor
};

bool Replica::holds_anchor(BytesView prefix, const TimerScope& scope) const {
  if (scope.anchor.counter == 0) return false;
  Row row = stored(prefix, scope.anchor_row);
  strip_cleared(prefix, scope.anchor_row, row);
  return find_anchor(row, scope) != nullptr;
}

void Replica::choose_anchor(const KeyState& key, const Actor& own, TimerScope& scope) {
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

// Searches the rows that the update does not write. If a large collection may have dependents beyond the
// items that are searched, another unexpired item serves as the successor.
Replica::Dependents Replica::find_dependents(const KeyState& key, const Timer& timer,
                                             const Delta& delta) const {
  Dependents found{.successor = AnchorChoice(delta.dot().actor)};
  AnchorChoice other(delta.dot().actor);
  size_t left = 0;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const RowName name = name_in(row_key);
    if (!holds_live(bytes) || writes_row(delta, name)) return true;
    Row row = decode_stored(name, bytes);
    strip_cleared(key.prefix(), name, row);
    const bool is_settled = row.context.empty();  // Otherwise, the row may follow a delete that is under way.
    for (const Live& l : row.live) {
      const bool depends = depends_on_anchor(timer, l);
      found.may_exist = found.may_exist || depends;
      if (is_settled && (depends || key.lifetimes().expiry_of(name.tag, row, l).until_ms > time_.now_ms))
        (depends ? found.successor : other).consider(name, row, l);
    }
    return --left > 0 && found.successor.considered() < kAnchorSample;
  };
  for (const Collection& one : kCollections) {
    if (!counts_.may_outlive(key.prefix(), one.tag, timer)) continue;
    left = kItemsSearchedForDependents;
    key.walk_stored(one.tag, std::cref(visit));
    if (left > 0) continue;
    found.may_exist = true;
    if (found.successor.considered() == 0) found.successor = other;
  }
  return found;
}

// An anchor that has expired stays beside the value that the update writes. Any other anchor goes, so its
// timer is given again with another anchor. That includes a passed timer whose anchor is a total that a new
// life has continued. An update has room for one timer, so the latest timer comes first.
void Replica::keep_anchors(const KeyState& key, const Row& string, Delta& delta) const {
  if (canary(Canary::anchor_not_kept)) return;
  std::vector<const Timer*> affected;
  for (const Timer& timer : string.timers) {
    if (!timer.of_items || !timer.scope || timer.until_ms == kNever) continue;
    const Part* part = find_part(delta, timer.scope->anchor_row);
    if (part == nullptr || (part->context == Part::kNoContext && part->extra.empty())) continue;
    if (holds_anchor(key.prefix(), *timer.scope)) affected.push_back(&timer);
  }
  std::ranges::sort(affected, std::greater(),
                    [](const Timer* timer) { return std::pair(timer->until_ms, timer->dot); });
  for (const Timer* timer : affected) {
    if (!timer->scope) continue;
    const Dependents found = find_dependents(key, *timer, delta);
    if (timer->until_ms <= time_.now_ms && anchor_has_expired(key, *timer->scope)) {
      if (found.may_exist) leave_expired_item(key, *find_part(delta, timer->scope->anchor_row));
    } else if (found.successor.considered() > 0 && !writes_row(delta, string_row())) {
      TimerScope scope = *timer->scope;
      found.successor.give_to(scope);
      Part part{.name = string_row()};
      part.extra.insert(timer->dot);
      part.timers.push_back({delta.dot(), timer->since, timer->until_ms, true, {}, std::move(scope)});
      delta.parts.insert(delta.parts.begin(), std::move(part));
    }
  }
}

}  // namespace atolldb::crdt
