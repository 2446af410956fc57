// The anchors of timers (rules 1, 4 and 5 of tests/model/EXPIRY.md). A timer's *anchor* is a value that the
// EXPIRE had seen; its presence shows that no concurrent update has deleted the key. The timer shortens the
// TTL of a value that it had not seen, a *dependent*, only while the key holds the anchor. This file chooses
// anchors, and keeps expired anchors in place so that their dependents stay expired.
//
// An item can also vanish without a delete of its key. From format 15 on, the delete of a collection
// therefore leaves a *mark*, and a timer needs its anchor only if it has missed a marked delete (rule 13). A
// key has one mark for each node. A mark is stored as a baseline, so it is dropped when all concurrent
// updates have arrived.
#include <algorithm>
#include <tuple>

#include "crdt/base/canary.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/expiry_rules.h"

namespace atolldb::crdt {

namespace {

// choose_anchor() considers at most this many items of a collection.
constexpr size_t kAnchorSample = 8, kExpiredFieldsOfSample = 1'000;
// may_have_dependents() examines at most this many rows.
constexpr size_t kRowsSearchedForDependents = 64;
// A mark's sum holds the dot of the delete, in such a way that a node's later delete has the larger sum.
constexpr int kMarkStartShift = 80, kMarkCounterShift = 32;

// Returns a sibling's dot, or for a total the dot from which its increments have not been deleted.
Dot first_dot(const Row& row, const Live& l) {
  if (!l.is_total()) return l.dot;
  const std::optional<Baseline> baseline = row.baseline_of(l.dot.actor);
  return {l.dot.actor,
          baseline && !baseline->is_folded() ? std::max(l.started, baseline->counter + 1) : l.started};
}

// Whether a value in `row` is the timer's anchor, or is a total that includes the anchor.
bool includes_anchor(const Row& row, const TimerScope& scope) {
  return std::ranges::any_of(
      row.live, [&](const Live& l) { return first_dot(row, l) <= scope.anchor && scope.anchor <= l.dot; });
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

// Whether a value may expire only because the timer's anchor exists. The search is bounded, so the answer is
// `if_large` if the key is too large to search.
bool may_have_dependents(const KeyState& key, const Timer& timer, bool if_large = true) {
  const Replica& replica = key.replica();
  bool found = false;
  size_t left = kRowsSearchedForDependents;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    if (!holds_live(bytes)) return true;
    const RowName name = name_in(row_key);
    Row row = decode_stored(name, bytes);
    replica.sweeps().strip(key.prefix(), name, row);
    found = (--left == 0 && if_large) ||
            std::ranges::any_of(row.live, [&](const Live& l) { return depends_on_anchor(timer, l); });
    return !found && left > 0;
  };
  const auto search = [&](RowTag tag) {
    if (tag == RowTag::extent) return false;
    const auto life = is_item(tag) ? replica.counts().new_life(replica, key.prefix(), tag) : nullptr;
    if (life == nullptr || life->may_outlive(timer)) key.walk_stored(tag, std::cref(visit));
    return found || left == 0;
  };
  return (timer.of_items ? std::ranges::any_of(kCollections, search, &Collection::tag)
                         : search(RowTag::total)) &&
         found;
}

// Returns the part's baseline that removes the anchor, or null.
Baseline* baseline_over(Part& part, const Dot& anchor) {
  Baseline* found = part.baseline ? &*part.baseline : nullptr;
  for (ActorBaseline& one : part.baselines)
    if (one.actor == anchor.actor) found = &one.baseline;
  const bool removes = found != nullptr && !found->is_folded() && anchor.counter <= found->counter;
  return removes && !std::ranges::binary_search(found->anchors, anchor.counter) ? found : nullptr;
}

// A member or sibling stays in its row as superseded. An increment cannot stay, because a baseline removes a
// total from its start, so the baseline keeps the increment's counter.
void keep_anchor(const KeyState& key, const Timer& timer, const Dot& anchor, Part& part) {
  const Row stored = key.stored(part.name);
  if (const Live* value = stored.find(anchor);
      value == nullptr || value->is_total() || value->is_field_timer) {
    Baseline* baseline = baseline_over(part, anchor);
    if (baseline != nullptr && may_have_dependents(key, timer) && !canary("baseline_without_anchor"))
      baseline->anchors.insert(std::ranges::lower_bound(baseline->anchors, anchor.counter), anchor.counter);
  } else if ((part.context != Part::kNoContext || part.extra.contains(anchor)) &&
             find(part.live, anchor) == nullptr && may_have_dependents(key, timer)) {
    Live kept = *value;
    kept.until_ms = key.lifetimes().expiry_of(part.name.tag, stored, kept).until_ms;
    kept.superseded = true;
    insert_sorted(part.live, std::move(kept));
    if (part.subject.empty()) part.subject = stored.subject;
  }
}

// `row` is the row of the timer's anchor.
bool baseline_keeps_anchor(const Row& row, const TimerScope& scope) {
  const std::optional<Baseline> baseline = row.baseline_of(scope.anchor.actor);
  return baseline && std::ranges::binary_search(baseline->anchors, scope.anchor.counter);
}

bool holds_anchor(const Replica& replica, BytesView prefix, const TimerScope& scope) {
  if (scope.anchor.counter == 0) return false;
  Row row = stored_row(replica.rows(), prefix, scope.anchor_row);
  replica.sweeps().strip(prefix, scope.anchor_row, row);
  return includes_anchor(row, scope) || baseline_keeps_anchor(row, scope);
}

RowName mark_row(NodeNumber node) {
  return {RowTag::total, padded_id(pack(Actor{node, UINT32_MAX, UINT32_MAX}))};
}

bool has_unseen_mark(const RowName& name, const Row& row, const TimerScope& scope) {
  if (!row.baseline || !row.baseline->is_delete_mark() || canary("delete_mark_ignored")) return false;
  const Int128 sum = row.baseline->sum;
  const Actor actor{actor_of(name).node, static_cast<uint32_t>(sum >> kMarkStartShift),
                    static_cast<uint32_t>(sum)};
  return !scope.seen.contains({actor, static_cast<uint64_t>(sum >> kMarkCounterShift) & kDotCounterMax});
}

}  // namespace

Part delete_mark(const Dot& dot) {
  const Int128 sum = Int128{dot.actor.start} << kMarkStartShift | Int128{dot.counter} << kMarkCounterShift |
                     dot.actor.random;
  return {.name = mark_row(dot.actor.node), .baseline = Baseline{kDotCounterMax, sum}};
}

// A stream outlasts its entries. Beside a passed timer, a mark would bring that timer's dependents back.
void mark_if_emptied(const Replica& replica, Delta& delta) {
  if (!replica.origin().records_basis || !only_removes(delta) || find_part(delta, header_row()) != nullptr)
    return;
  const auto is_of_item = [](const Part& part) { return is_item(part.name.tag); };
  const auto first = std::ranges::find_if(delta.parts, is_of_item);
  if (first == delta.parts.end() || type_of(first->name.tag) >= Type::stream) return;
  const RowTag tag = first->name.tag;
  const KeyRows key(replica, delta.key);
  if (replica.dated() && key.lifetimes().items_ended_at() != 0) return;
  uint64_t removed = 0;
  bool has_rest = false, has_expired_fields = false;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    if (!holds_live(bytes)) return !(has_expired_fields = bytes == kExpiredField);
    has_rest = !std::ranges::binary_search(delta.parts, name_in(row_key), {}, &Part::name);
    ++removed;
    return !has_rest;
  };
  key.walk_items(tag, {}, std::cref(visit));
  if (has_expired_fields) {  // There may be too many for a walk.
    removed = static_cast<uint64_t>(std::ranges::count_if(delta.parts, [&](const Part& part) {
      return is_of_item(part) && !key.get(part.name).value_or(Row()).live.empty();
    }));
    has_rest = key.count_items(tag) > removed;
  }
  if (has_rest || removed == 0) return;
  delta.parts.push_back(delete_mark(delta.dot()));
  sort_parts(delta.parts);
}

bool needs_baseline(const Timer& timer, const RowName& name, const Row& row) {
  if (!timer.scope) return false;
  if (timer.scope->anchor_row == name) return baseline_keeps_anchor(row, *timer.scope);
  return timer.scope->trusts_marks && timer.until_ms != kNever && has_unseen_mark(name, row, *timer.scope);
}

// The caller may be walking the rows, so the marks are read one by one.
bool is_anchored(const Replica& replica, BytesView prefix, const TimerScope& scope) {
  if (holds_anchor(replica, prefix, scope)) return true;
  if (!scope.trusts_marks) return false;
  const DotSet unseen = minus(replica.clock(), scope.seen);
  return std::ranges::none_of(unseen.entries(), [&](const DotSet::Entry& entry) {
    const RowName name = mark_row(entry.actor.node);
    return has_unseen_mark(name, stored_row(replica.rows(), prefix, name), scope);
  });
}

void choose_anchor(const KeyState& key, const Actor& own, TimerScope& scope) {
  AnchorChoice choice(own);
  for (const HeldRow& total : key.totals())
    for (const Live& l : total.row.live) choice.consider(total.name, total.row, l);
  size_t left = kAnchorSample, expired = 0;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    if (!holds_live(bytes)) return bytes != kExpiredField || ++expired < kExpiredFieldsOfSample;
    const RowName name = name_in(row_key);
    const Row row = decode_stored(name, bytes);
    for (const Live& l : row.live) choice.consider(name, row, l);
    return --left > 0;
  };
  for (const Collection& one : kCollections)
    if (one.type == key.type() && left == kAnchorSample) key.walk_items(one.tag, {}, std::cref(visit));
  choice.give_to(scope);
}

bool is_needed_as_anchor(const KeyState& key, const RowName& name, const Row& stored, const Live& l) {
  return std::ranges::any_of(key.lifetimes().timers(), [&](const Timer& timer) {
    return timer.scope && timer.scope->anchor_row == name && first_dot(stored, l) <= timer.scope->anchor &&
           timer.scope->anchor <= l.dot && timer.until_ms != kNever && key.lifetimes().is_in_force(timer) &&
           may_have_dependents(key, timer);
  });
}

bool relies_on_expired(const KeyState& key, const Timer& timer) {
  const Lifetimes& of_key = key.lifetimes();
  if (!timer.scope || !timer.names.empty() || timer.until_ms == kNever || !of_key.is_in_force(timer))
    return false;
  // A timer of an earlier life may have ended the anchor, too.
  const auto has_passed_beside_it = [&](const Timer& other) {
    return other.of_items == timer.of_items && !of_key.is_in_force(other) &&
           (timer.since.wall_ms() < other.until_ms ||
            holds_anchor(key.replica(), key.prefix(), *timer.scope));
  };
  // A large key whose TTL is refreshed again and again must not wait for ever.
  const auto is_unseen = [&](const Timer& other) {
    return has_passed_beside_it(other) && !timer.scope->seen.contains(other.dot);
  };
  return key.type() != Type::none && std::ranges::any_of(of_key.timers(), has_passed_beside_it) &&
         !includes_anchor(key.get(timer.scope->anchor_row).value_or(Row{}), *timer.scope) &&
         may_have_dependents(key, timer, std::ranges::any_of(of_key.timers(), is_unseen)) &&
         !canary("removal_ends_longer_ttl");
}

// Makes a write that overwrites an expired anchor keep that anchor, so that the items which expired through
// it stay expired. Reissuing the timer with another anchor is no alternative: other regions would see a
// concurrent EXPIRE.
void keep_anchors(const KeyState& key, const Row& string, Delta& delta) {
  if (canary("anchor_not_kept")) return;
  for (const Timer& timer : string.timers) {
    if (!timer.scope || timer.until_ms > key.replica().time()) continue;
    const TimerScope& scope = *timer.scope;
    Part* part = find_part(delta, scope.anchor_row);
    if (part == nullptr) continue;
    const bool may_remove = part->context != Part::kNoContext || !part->extra.empty() ||
                            baseline_over(*part, scope.anchor) != nullptr;
    if (may_remove && holds_anchor(key.replica(), key.prefix(), scope) &&
        !includes_anchor(key.get(part->name).value_or(Row{}), scope))
      keep_anchor(key, timer, scope.anchor, *part);
  }
}

void release_anchors(Delta& delta) {
  for (Part& part : delta.parts) {
    if (part.baseline) part.baseline->anchors.clear();
    for (ActorBaseline& one : part.baselines) one.baseline.anchors.clear();
  }
}

}  // namespace atolldb::crdt
