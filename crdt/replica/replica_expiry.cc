// Keys that expire (rule 15 of docs/internals/data-model.md; its executable form is
// tests/model/expiry_region.py). Reads and writes run on rows without what has expired and without timers;
// what is here turns that into updates. Rows are merged whole, as ever.
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

namespace {

constexpr uint64_t kLookAgainMs = 60'000;
// Elements and fields that expire one by one are rare: a concurrent delete has taken their key's timer. So
// many are looked at, besides a write's own; those behind them wait until the key has expired as a whole.
constexpr size_t kItemsOfWrite = 100, kItemsOfRemoval = 10'000;

Part* part_of(Delta& delta, const RowName& name) {
  const auto at = std::ranges::find(delta.parts, name, &Part::name);
  return at == delta.parts.end() ? nullptr : &*at;
}

void let_stand(Part& part, const Dot& dot) {
  if (find(part.live, dot) == nullptr) insert_sorted(part.live, {.dot = dot, .standing = true});
}

}  // namespace

Row Replica::stored_string(const At& at) const {
  Bytes bytes;
  return rows_.get(row_key(at.prefix, string_row()), bytes) ? decode_stored(string_row(), bytes) : Row{};
}

Lifetimes& Replica::lifetimes(BytesView prefix) const {
  if (BytesView(time_.prefix) != prefix) {
    time_.of_key = Lifetimes(stored_string({{}, Bytes(prefix), 0}), time_.now_ms);
    time_.prefix = prefix;
  }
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

// Whether rows of a collection hold live dots, expired or not. What a clear has excluded does not count.
bool Replica::holds_items(BytesView prefix, RowTag tag) const {
  const AnyTime any(*this);
  return any_live({{}, Bytes(prefix), 0}, tag);
}

void Replica::enter_time(const At& at, View& view) const {
  time_.of_key = Lifetimes(view.string.row, time_.now_ms);
  time_.prefix = at.prefix;
  const auto enter = [&](Held& held) {
    const size_t before = held.row.live.size();
    if (strip(at.prefix, held.name, held.row)) view.altered = true;
    held.expired = held.row.live.size() != before;
    view.expired = view.expired || held.expired;
  };
  view.string.name = string_row();
  enter(view.string);
  for (Held& total : view.totals) enter(total);
}

// TTL answers the deadline of the sibling that is shown, or else the latest of what is.
uint64_t Replica::deadline_shown(const At& at, const View& view) const {
  const Type type = view.type();
  if (!dated_ || type == Type::none) return kNever;
  uint64_t latest = 0;
  if (type == Type::string) {
    if (const Register shown = view.string_register(); shown.winner != nullptr) return shown.winner->until_ms;
    for (const Held& total : view.totals)
      for (const Live& l : total.row.live) latest = std::max(latest, l.until_ms);
    return latest;
  }
  const uint64_t last = lifetimes(at.prefix).of_items().value_or(kNever);  // mostly that of the first item
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const RowName name = parse_row_key(row_key)->name;
    Row row = decode_stored(name, bytes);
    strip(at.prefix, name, row);  // for the deadlines that count
    const Register shown = type == Type::map ? register_of(row) : Register();
    for (const Live& l : row.live)
      if (type == Type::set || shown.shows(l)) latest = std::max(latest, l.until_ms);
    return latest < last;
  };
  walk_items(at.prefix, type == Type::set ? RowTag::element : RowTag::field, {}, std::cref(visit));
  return latest;
}

Replica::Life Replica::life(KeyView key) {
  if (!check_key(key)) return {};
  const At at = locate(key);
  const View view = this->view(at, false);
  return {view.type() != Type::none, deadline_shown(at, view)};
}

// Lets the key's timers in force stand that name no siblings.
void Replica::leave_timers(const At& at, Part& string) const {
  const Lifetimes& of_key = lifetimes(at.prefix);
  for (const Timer& timer : of_key.timers())
    if (timer.names.empty() && of_key.is_in_force(timer)) let_stand(string, timer.dot);
}

// For a set with context: leaves the timers of a set or map standing, and those of a counter if the context
// has not named all of its increments.
void Replica::leave_timers_of_rest(const At& at, const View& view, Delta& delta) const {
  const bool counts = std::ranges::any_of(view.totals, [&](const Held& total) {
    if (total.row.live.empty()) return false;
    const std::optional<Baseline>& named = part_of(delta, total.name)->baseline;
    return !named || named->counter < total.row.live.front().dot.counter;
  });
  const Lifetimes& of_key = lifetimes(at.prefix);
  for (const Timer& timer : of_key.timers())
    if (timer.names.empty() && of_key.is_in_force(timer) && (counts || timer.of_items))
      let_stand(*part_of(delta, string_row()), timer.dot);
}

// Joins to an update what deletes all that has expired: the key as a whole if nothing of it is left, or else
// with what lives on left standing by name. Where elements and fields expire one by one, those of a large
// collection are left to the removal: no later deadline of this region is about them.
void Replica::clear_expired(const At& at, const View& view, Delta& delta) const {
  if (!delta.parts.empty() && delta.parts.front().name.tag == RowTag::header) return;  // it is a delete, too
  const bool lives = view.type() != Type::none;
  const auto holds_any = [&] {
    return holds_items(at.prefix, RowTag::element) || holds_items(at.prefix, RowTag::field);
  };
  const bool items = (!lives || lifetimes(at.prefix).items_are_over()) && holds_any();
  if (lives) {
    Expired ignored;
    remove_items(at, view, kItemsOfWrite, ignored, delta);
  }
  if (!items && !(lives ? view.expired : view.altered)) return;
  Delta old;
  if (!lives) {
    old = plain(at, view, delta.dot(), {});
  } else {
    old = begin_delta(at, delta.dot());
    old.contexts.push_back(clock_);
    Part string = seen_part(string_row(), view.string.row, {});
    for (const Live& l : view.string.row.live) let_stand(string, l.dot);
    leave_timers(at, string);
    old.parts.push_back(std::move(string));
    for (const Held& total : view.totals) {
      if (!total.expired) continue;
      Part part;
      part.name = total.name;
      part.baseline = total.row.baseline;
      old.parts.push_back(std::move(part));
    }
    if (items) clear_parts(at, view, delta.dot(), old);
    sort_parts(old.parts);
  }
  delta = coalesce(old, delta);
}

// Leaves timers standing while something that they are about may be under way: one with names until all of
// them are void, one without while its row keeps a context. A timer without names would also apply to later
// writes, so it does not outlast a write that `ends` the key's life or begins a new one (G5).
void Replica::keep_timers(const Row& string, const std::vector<Dot>& replaced, bool ends,
                          Delta& delta) const {
  Part* part = string.timers.empty() ? nullptr : part_of(delta, string_row());
  if (part == nullptr) return;
  const auto is_void = [&](const Dot& dot) {
    const bool seen = clock_.contains(dot) || string.context.contains(dot) || string.find(dot) != nullptr;
    return seen && find(part->live, dot) == nullptr;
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

void Replica::date(Delta& delta, std::optional<uint64_t> until_ms, bool with_context) {
  const At at = locate(delta.key);
  const View view = this->view(at, false);
  const uint64_t until = until_ms ? *until_ms : deadline_shown(at, view);
  bool adds = false;  // other than a string's value
  bool increments = false;
  for (Part& part : delta.parts) {
    if (part.name.tag == RowTag::journal) continue;
    for (Live& l : part.live) {
      if (l.standing) continue;
      l.until_ms = until;
      adds = adds || part.name.tag != RowTag::string;
      increments = increments || part.name.tag == RowTag::total;
    }
  }
  if (!dated_) return;
  const Row string = stored_string(at);
  const bool overwrites = part_of(delta, string_row()) != nullptr;
  const bool begins = adds && view.type() == Type::none;
  if (with_context) leave_timers_of_rest(at, view, delta);
  clear_expired(at, view, delta);
  // The timer of a string that is still under way would take a new counter along.
  std::vector<Dot> replaced;
  if (begins && increments)
    for (const Timer& timer : string.timers) replaced.push_back(timer.dot);
  keep_timers(string, replaced, begins || (overwrites && !timers_outlive_writes()), delta);
}

// One part of the string row. What a read shows stays, and the new timer takes over from those in force that
// are about the same: their beginning, and the names of siblings that are under way.
Result<Mutation> Replica::set_deadline(KeyView key, uint64_t until_ms, const Dot& dot, Hlc hlc) {
  if (Status checked = check_key(key); !checked) return checked.error();
  const At at = locate(key);
  const View view = this->view(at, false);
  const Type type = view.type();
  if (type == Type::none || (until_ms == kNever && deadline_shown(at, view) == kNever)) return Mutation{};
  const Row string = stored_string(at);
  const Lifetimes& of_key = lifetimes(at.prefix);
  const std::vector<Live>& siblings = view.string.row.live;

  Timer timer{dot, hlc, until_ms, type != Type::string, {}};
  // EXPIRE of a string voids only other timers: a newer value may still be on its way here.
  Part part;
  part.name = string_row();
  if (siblings.empty()) part = seen_part(string_row(), view.string.row, {});
  for (const Live& l : siblings)
    if (!canary(Canary::expiry_forgets_values)) timer.names.push_back(l.dot);
  for (const Live& l : siblings)
    if (l.timed) timer.since = std::min(timer.since, l.hlc);
  if (siblings.empty()) leave_timers(at, part);
  std::vector<Dot> replaced;
  for (const Timer& before : string.timers) {
    const auto is_seen = [&](const Dot& name) {
      return clock_.contains(name) || string.context.contains(name) || string.find(name) != nullptr;
    };
    if (!of_key.is_in_force(before) || before.of_items != timer.of_items ||
        (siblings.empty() && !std::ranges::all_of(before.names, is_seen)))
      continue;
    replaced.push_back(before.dot);
    part.extra.insert(before.dot);
    timer.since = std::min(timer.since, before.since);
    if (siblings.empty()) continue;
    std::ranges::copy_if(before.names, std::back_inserter(timer.names),
                         [&](const Dot& name) { return !clock_.contains(name); });
  }
  std::ranges::sort(timer.names);
  timer.names.erase(std::unique(timer.names.begin(), timer.names.end()), timer.names.end());
  part.timers.push_back(std::move(timer));

  Mutation out;
  out.count = 1;
  Delta delta = begin_delta(at, dot);
  delta.contexts.push_back(clock_);
  delta.parts.push_back(std::move(part));
  clear_expired(at, view, delta);
  keep_timers(string, replaced, false, delta);
  out.delta = std::move(delta);
  return out;
}

// Adds to `delta` the removal of expired values in rows of `tag`, up to `rows_max` rows.
void Replica::remove_rows(const At& at, RowTag tag, size_t rows_max, Expired& out, Delta& delta) const {
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    if (rows_max-- == 0) return false;
    if (!is_dated(bytes)) return true;
    const RowName name = parse_row_key(row_key)->name;
    Row row = decode_stored(name, bytes);
    const std::vector<Live> before = row.live;
    strip(at.prefix, name, row);
    for (const Live& l : row.live) out.next_ms = std::min(out.next_ms, l.until_ms);
    if (row.live.size() == before.size() || part_of(delta, name) != nullptr) return true;
    Part part;  // of nothing but those dots
    part.name = name;
    part.baselines = row.baselines;
    for (const Live& l : before)
      if (!l.is_total() && find_like(row.live, l) == nullptr) part.extra.insert(l.dot);
    delta.parts.push_back(std::move(part));
    return true;
  };
  if (tag == RowTag::journal)
    rows_.walk(tag_begin(at.prefix, tag), tag_begin(at.prefix, RowTag::field), std::cref(visit));
  else
    rows_.walk_live(at.prefix, tag_begin(at.prefix, tag), item_end(at.prefix, tag), std::cref(visit));
  sort_parts(delta.parts);
}

void Replica::remove_items(const At& at, const View& view, size_t rows_max, Expired& out,
                           Delta& delta) const {
  if (!view.item_rows || view.type() == Type::none) return;
  remove_rows(at, RowTag::element, rows_max, out, delta);
  remove_rows(at, RowTag::field, rows_max, out, delta);
}

Replica::Expired Replica::remove_expired(KeyView key, const Dot& dot) {
  Expired out;
  const At at = locate(key);
  time_.passed = 0;
  const View view = this->view(at, false);
  const Row string = stored_string(at);
  const Lifetimes& of_key = lifetimes(at.prefix);
  for (const Live& l : view.string.row.live) out.next_ms = std::min(out.next_ms, l.until_ms);
  for (const Held& total : view.totals)
    for (const Live& l : total.row.live) out.next_ms = std::min(out.next_ms, l.until_ms);
  if (const auto given = of_key.of_items(); given && view.type() != Type::none)
    out.next_ms = std::min(out.next_ms, *given);
  const bool any_over =
      std::ranges::any_of(string.timers, [&](const Timer& timer) { return !of_key.is_in_force(timer); });

  Delta delta = begin_delta(at, dot);
  clear_expired(at, view, delta);
  if (delta.contexts.empty()) delta.contexts.push_back(clock_);
  if (any_over && part_of(delta, string_row()) == nullptr) {
    Part part = seen_part(string_row(), view.string.row, {});
    for (const Live& l : view.string.row.live) let_stand(part, l.dot);
    leave_timers(at, part);
    delta.parts.push_back(std::move(part));
  }
  keep_timers(string, {}, false, delta);
  const Part* part = part_of(delta, string_row());
  const bool drops_timers = part != nullptr && std::ranges::any_of(string.timers, [&](const Timer& timer) {
                              return find(part->live, timer.dot) == nullptr;
                            });
  remove_items(at, view, kItemsOfRemoval, out, delta);
  remove_rows(at, RowTag::journal, SIZE_MAX, out, delta);
  out.latest_ms = std::exchange(time_.passed, 0);
  if (out.latest_ms == 0 && !drops_timers) {
    if (any_over) out.next_ms = std::min(out.next_ms, time_.now_ms + kLookAgainMs);
    return out;
  }
  if (delta.parts.empty()) return out;
  sort_parts(delta.parts);
  out.delta = std::move(delta);
  return out;
}

// Enters the key into the index by deadline, unless it has an entry that comes first.
void Replica::note_deadline(const At& at, const Held& held) {
  dated_ = true;
  if (canary(Canary::deadline_not_indexed)) return;
  const uint64_t first = held.row.first_deadline();
  if (first < held.first_deadline) rows_.note_deadline(at.prefix, first);
  if (held.left_timers && held.row.live.empty()) rows_.note_deadline(at.prefix, 1);
}

}  // namespace atolldb::crdt
