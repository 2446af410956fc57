// Keys that expire (rule 15 of docs/internals/data-model.md; its executable form is
// tests/model/expiry_region.py). Reads and writes run on rows without what has expired and without timers;
// what is here turns that into updates. Rows are merged whole, as ever.
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

namespace {

constexpr uint64_t kLookAgainMs = 60'000, kNextPortionMs = 500;
// Elements and fields that expire one by one are rare: a concurrent delete has taken their key's timer. So
// many are looked at, besides a write's own; those behind them wait until the key has expired as a whole.
constexpr size_t kItemsOfWrite = 100, kItemsOfRemoval = 10'000;

// For a set with context: leaves the timers of a set or map standing, and those of a counter if the context
// has not named all of its increments.
void leave_timers_of_rest(const KeyState& key, Delta& delta) {
  const bool counts = std::ranges::any_of(key.totals(), [&](const HeldRow& total) {
    if (total.row.live.empty()) return false;
    const std::optional<Baseline>& named = find_part(delta, total.name)->baseline;
    return !named || !named->voids(total.row.live.front().dot);
  });
  const Lifetimes& of_key = key.lifetimes();
  for (const Timer& timer : of_key.timers())
    if (timer.names.empty() && of_key.is_in_force(timer) && (counts || timer.of_items))
      let_stand(*find_part(delta, string_row()), timer.dot);
}

// Adds to `delta` the removal of expired values in rows of `tag`, up to `rows_max` rows.
void remove_rows(const KeyRows& key, RowTag tag, size_t rows_max, uint64_t& next_ms, Delta& delta) {
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    if (rows_max-- == 0) return false;
    if (!is_dated(bytes)) return true;
    const RowName name = name_in(row_key);
    Row row = decode_stored(name, bytes);
    const std::vector<Live> before = row.live;
    key.strip(name, row);
    for (const Live& l : row.live) next_ms = std::min(next_ms, l.until_ms);
    if (row.live.size() == before.size() || find_part(delta, name) != nullptr) return true;
    Part part;  // of nothing but those dots
    part.name = name;
    part.baselines = row.baselines;
    for (const Live& l : before)
      if (!l.is_total() && find_like(row.live, l) == nullptr) part.extra.insert(l.dot);
    delta.parts.push_back(std::move(part));
    return true;
  };
  key.walk_stored(tag, std::cref(visit));
  sort_parts(delta.parts);
}

void remove_items(const KeyState& key, size_t rows_max, uint64_t& next_ms, Delta& delta) {
  if (!key.has_item_rows() || key.type() == Type::none) return;
  for (const Collection& collection : kCollections)
    remove_rows(key, collection.tag, rows_max, next_ms, delta);
}

// A clear has to name every item that holds a total, and one update may name only so many. Returns the
// removal of the first such items of an expired collection, or nothing if one clear can take all that are
// left.
std::optional<Delta> remove_portion_of_totals(const KeyState& key, RowTag tag, const Dot& dot) {
  const CollectionType& type = collection_type(tag);
  Delta delta = key.begin_delta(dot);
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    if (!holds_live(bytes) || type.is_plain(bytes)) return true;
    const RowName name = name_in(row_key);
    Row row = decode_stored(name, bytes);
    if (std::ranges::none_of(row.live, &Live::is_total)) return true;
    key.strip(name, row);
    delta.parts.push_back(type.remove_row(key, name, row, dot, delta.parts));
    return delta.parts.size() < kItemsOfRemoval;
  };
  key.walk_stored(tag, std::cref(visit));
  if (delta.parts.size() < kItemsOfRemoval) return std::nullopt;
  delta.contexts.push_back(key.clock());
  return delta;
}

// Joins to an update what deletes all that has expired: the key as a whole if nothing of it is left, or else
// with what lives on left standing by name. Where elements and fields expire one by one, those of a large
// collection are left to the removal: no later deadline of this region is about them.
void clear_expired(const KeyState& key, Delta& delta) {
  if (!delta.parts.empty() && delta.parts.front().name.tag == RowTag::header) return;  // it is a delete, too
  const bool lives = key.type() != Type::none;
  const auto holds_any = [&] {
    return std::ranges::any_of(kCollections,
                               [&](const Collection& one) { return key.has_items_at_any_time(one.tag); });
  };
  const bool items = (!lives || key.lifetimes().items_are_over()) && holds_any();
  if (lives) {
    uint64_t ignored = kNever;
    remove_items(key, kItemsOfWrite, ignored, delta);
  }
  if (!items && !(lives ? key.expired() : key.altered())) return;
  Delta old;
  if (!lives) {
    old = key.remove_all(delta.dot());
  } else {
    old = key.begin_delta(delta.dot());
    old.contexts.push_back(key.clock());
    Part string = key.seen_part(string_row(), key.string());
    for (const Live& l : key.string().live) let_stand(string, l.dot);
    key.leave_timers(string);
    old.parts.push_back(std::move(string));
    for (const HeldRow& total : key.totals()) {
      if (!total.expired) continue;
      Part part;
      part.name = total.name;
      part.baseline = total.row.baseline;
      old.parts.push_back(std::move(part));
    }
    if (items) key.clear_items(delta.dot(), old);
    sort_parts(old.parts);
  }
  delta = coalesce(old, delta);
}

// Returns when to look again at a key of which a removal leaves this timer. A timer that has passed, or that
// names only values which have not arrived, may go as soon as those updates arrive or turn out to be lost.
uint64_t next_look(const KeyState& key, const Timer& timer, uint64_t now_ms) {
  const bool is_alone = key.type() == Type::none;
  if (!key.lifetimes().is_in_force(timer) || (is_alone && !timer.names.empty())) return now_ms + kLookAgainMs;
  return is_alone ? timer.until_ms : kNever;
}

}  // namespace

// Whether a sibling that a timer names may still arrive, and has not been overwritten here.
bool Replica::is_awaited(const Row& string, const Dot& named) const {
  return !clock_.contains(named) && !string.context.contains(named) && string.find(named) == nullptr &&
         !is_retired(named.actor.node);
}

// Leaves timers standing while something that they are about may be under way: one with names until all of
// them are void, one without while its row keeps a context. A timer without names would also apply to later
// writes, so it does not outlast a write that `ends` the key's life or begins a new one (G5).
void Replica::keep_timers(const Row& string, const std::vector<Dot>& replaced, bool ends,
                          Delta& delta) const {
  Part* part = string.timers.empty() ? nullptr : find_part(delta, string_row());
  if (part == nullptr) return;
  const auto is_void = [&](const Dot& dot) {
    return !is_awaited(string, dot) && find(part->live, dot) == nullptr;
  };
  std::vector<Dot> stand;
  for (const Timer& timer : string.timers) {
    const bool waits = timer.names.empty()
                           ? find(part->live, timer.dot) != nullptr || (!string.context.empty() && !ends)
                           : !std::ranges::all_of(timer.names, is_void);
    if (waits && !std::ranges::binary_search(replaced, timer.dot)) stand.push_back(timer.dot);
  }
  for (const Timer& timer : string.timers)
    std::erase_if(part->live, [&](const Live& l) { return l.dot == timer.dot; });
  for (const Dot& dot : stand) let_stand(*part, dot);
}

// Caches the timers of a key, from its stored string row.
void Replica::enter_key(BytesView prefix, const Row& string) const {
  time_.of_key = Lifetimes(string, time_.now_ms);
  time_.prefix = prefix;
}

Lifetimes& Replica::lifetimes(BytesView prefix) const {
  if (BytesView(time_.prefix) != prefix) enter_key(prefix, stored(prefix, string_row()));
  return time_.of_key;
}

// A row as it counts now. True: it is not as it was stored.
bool Replica::strip(BytesView prefix, const RowName& name, Row& row) const {
  const bool cleared = strip_cleared(prefix, name, row);
  if (!dated_) return cleared;
  Lifetimes& of_key = lifetimes(prefix);
  const bool expired = of_key.strip(name, row, clock_);
  time_.passed = std::max(time_.passed, of_key.passed());
  return cleared || expired;
}

Replica::Life Replica::life(KeyView name) {
  if (!check_key(name)) return {};
  const KeyState key(*this, name, KeyState::to_read);
  return {key.type() != Type::none, key.deadline()};
}

void Replica::date(Delta& delta, std::optional<uint64_t> until_ms, bool with_context) {
  const KeyState key(*this, delta.key, KeyState::to_read);
  const uint64_t until = until_ms ? *until_ms : key.deadline();
  bool adds = false;  // other than a string's value
  bool increments = false;
  for (Part& part : delta.parts) {
    if (part.name.tag == RowTag::journal) continue;
    for (Live& l : part.live) {
      if (l.standing) continue;
      l.until_ms = until;
      adds = adds || part.name.tag != RowTag::string;
      increments = increments || (l.is_total() && !is_item(part.name.tag));
    }
  }
  if (!dated_) return;
  const Row string = key.stored(string_row());
  const bool overwrites = find_part(delta, string_row()) != nullptr;
  const bool begins = adds && key.type() == Type::none;
  if (with_context) leave_timers_of_rest(key, delta);
  clear_expired(key, delta);
  // The timer of a string that is still under way would take a new counter along.
  std::vector<Dot> replaced;
  if (begins && increments)
    for (const Timer& timer : string.timers) replaced.push_back(timer.dot);
  keep_timers(string, replaced, begins || (overwrites && !timers_outlive_writes()), delta);
}

// One part of the string row. What a read shows stays, and the new timer takes over from those in force that
// are about the same: their beginning, and the names of siblings that are under way.
Result<Mutation> Replica::set_deadline(KeyView name, uint64_t until_ms, const Dot& dot, Hlc hlc) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(*this, name, KeyState::to_read);
  const Type type = key.type();
  if (type == Type::none || (until_ms == kNever && key.deadline() == kNever)) return Mutation{};
  const Row string = key.stored(string_row());
  const Lifetimes& of_key = key.lifetimes();
  const std::vector<Live>& siblings = key.string().live;

  Timer timer{dot, hlc, until_ms, !key.has_value(), {}};
  // EXPIRE of a string voids only other timers: a newer value may still be on its way here.
  Part part;
  part.name = string_row();
  if (siblings.empty()) part = key.seen_part(string_row(), key.string());
  for (const Live& l : siblings)
    if (!canary(Canary::expiry_forgets_values)) timer.names.push_back(l.dot);
  for (const Live& l : siblings)
    if (l.timed) timer.since = std::min(timer.since, l.hlc);
  if (siblings.empty()) key.leave_timers(part);
  std::vector<Dot> replaced;
  for (const Timer& before : string.timers) {
    const auto is_seen = [&](const Dot& named) { return !is_awaited(string, named); };
    if (!of_key.is_in_force(before) || before.of_items != timer.of_items ||
        (siblings.empty() && !std::ranges::all_of(before.names, is_seen)))
      continue;
    replaced.push_back(before.dot);
    part.extra.insert(before.dot);
    timer.since = std::min(timer.since, before.since);
    if (siblings.empty()) continue;
    std::ranges::copy_if(before.names, std::back_inserter(timer.names), [&](const Dot& named) {
      return !clock_.contains(named) && !is_retired(named.actor.node);
    });
  }
  std::ranges::sort(timer.names);
  timer.names.erase(std::unique(timer.names.begin(), timer.names.end()), timer.names.end());
  part.timers.push_back(std::move(timer));

  Mutation out;
  out.count = 1;
  Delta delta = key.begin_delta(dot);
  delta.contexts.push_back(clock_);
  delta.parts.push_back(std::move(part));
  clear_expired(key, delta);
  keep_timers(string, replaced, false, delta);
  out.delta = std::move(delta);
  return out;
}

Replica::Expired Replica::remove_expired(KeyView name, const Dot& dot) {
  Expired out;
  time_.passed = 0;
  const KeyState key(*this, name, KeyState::to_read);
  for (const Collection& one : kCollections) {
    if (!one.has_values || !key.has_item_rows() || key.type() != Type::none) continue;
    if (named_.find(tag_begin(key.prefix(), one.tag)) != nullptr) continue;  // Few of its items hold totals.
    if (std::optional<Delta> portion = remove_portion_of_totals(key, one.tag, dot);
        portion && time_.passed > 0)
      return {std::move(portion), std::exchange(time_.passed, 0), time_.now_ms + kNextPortionMs};
  }
  const Row string = key.stored(string_row());
  const Lifetimes& of_key = key.lifetimes();
  for (const Live& l : key.string().live) out.next_ms = std::min(out.next_ms, l.until_ms);
  for (const HeldRow& total : key.totals())
    for (const Live& l : total.row.live) out.next_ms = std::min(out.next_ms, l.until_ms);
  if (const auto given = of_key.of_items(); given && key.type() != Type::none)
    out.next_ms = std::min(out.next_ms, *given);
  const bool any_over =
      std::ranges::any_of(string.timers, [&](const Timer& timer) { return !of_key.is_in_force(timer); });

  Delta delta = key.begin_delta(dot);
  clear_expired(key, delta);
  if (delta.contexts.empty()) delta.contexts.push_back(clock_);
  if (any_over && find_part(delta, string_row()) == nullptr) {
    Part part = key.seen_part(string_row(), key.string());
    for (const Live& l : key.string().live) let_stand(part, l.dot);
    key.leave_timers(part);
    delta.parts.push_back(std::move(part));
  }
  keep_timers(string, {}, false, delta);
  const Part* part = find_part(delta, string_row());
  bool drops_timers = false;
  for (const Timer& timer : string.timers) {
    if (part != nullptr && find(part->live, timer.dot) == nullptr)
      drops_timers = true;
    else
      out.next_ms = std::min(out.next_ms, next_look(key, timer, time_.now_ms));
  }
  remove_items(key, kItemsOfRemoval, out.next_ms, delta);
  remove_rows(key, RowTag::journal, SIZE_MAX, out.next_ms, delta);
  out.latest_ms = std::exchange(time_.passed, 0);
  if ((out.latest_ms == 0 && !drops_timers) || delta.parts.empty()) return out;
  sort_parts(delta.parts);
  out.delta = std::move(delta);
  return out;
}

// Enters the key into the index by deadline, unless it has an entry that comes first.
void Replica::note_deadline(const At& at, const HeldRow& held) {
  dated_ = true;
  if (canary(Canary::deadline_not_indexed)) return;
  const uint64_t first = held.row.first_deadline();
  if (first < held.first_deadline) rows_.note_deadline(at.prefix, first);
  if (held.left_timers && held.row.live.empty()) rows_.note_deadline(at.prefix, 1);
}

}  // namespace atolldb::crdt
