// Strings: sibling values and, per actor, a running total of adds with its baseline; register and counter in
// one. Siblings after dvvset (Gonçalves and Almeida), totals after the PN-counter with resets that name what
// they saw.
#include <algorithm>
#include <charconv>

#include "crdt/base/canary.h"
#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

Error overflow() { return {Errc::overflow, "increment or decrement would overflow"}; }
Error no_number() { return {Errc::invalid, "value is not an integer or out of range"}; }

Status check_value(BytesView value) {
  if (value.size() <= kValueBytesMax) return ok();
  return {Errc::too_large, "a value of " + std::to_string(value.size()) + " bytes, at most " +
                               std::to_string(kValueBytesMax) + " are allowed"};
}

Live sibling(const Dot& dot, Hlc hlc, BytesView value) {
  Live out;
  out.dot = dot;
  out.hlc = hlc;
  out.value = value;
  return out;
}

JournalRecord record_of(const Live& l, const std::optional<Bytes>& field) {
  JournalRecord out{.type = l.is_total() ? RowTag::total : RowTag::string, .loser = l.dot, .field = field};
  out.until_ms = l.until_ms;
  if (l.is_total()) {
    out.started = l.started;
    out.sum = l.sum;
  } else {
    out.hlc = l.hlc;
    out.value = l.value;
  }
  return out;
}

JournalRecord element_record(const Live& l, BytesView element) {
  return {.type = RowTag::element, .loser = l.dot, .value = Bytes(element), .until_ms = l.until_ms};
}

Part journal_part(const Dot& dot, const JournalRecord& record) {
  Part part;
  part.name = name_of(record);
  part.subject = encode(record);
  part.live.push_back({.dot = dot, .until_ms = record.until_ms});
  return part;
}

void sort_parts(std::vector<Part>& parts) {
  std::sort(parts.begin(), parts.end(), [](const Part& a, const Part& b) { return a.name < b.name; });
}

bool Replica::View::has_string() const {
  return !string.row.live.empty() ||
         std::any_of(totals.begin(), totals.end(), [](const Held& t) { return !t.row.live.empty(); });
}

Type Replica::View::type() const {
  if (has_string()) return Type::string;
  if (elements) return Type::set;
  return fields ? Type::map : Type::none;
}

void Register::count(const Live& l, const std::optional<Baseline>& baseline) {
  if (l.is_total()) {
    ++totals;
    sum += counting(l, baseline);
    return;
  }
  ++siblings;
  const auto less = [](const Live& a, const Live& b) {
    return a.hlc != b.hlc ? a.hlc < b.hlc : a.dot < b.dot;
  };
  if (winner != nullptr && less(l, *winner)) return;
  if (winner != nullptr && l.hlc == winner->hlc && canary(Canary::stamps_alone)) return;
  winner = &l;
  number = parse_integer(l.value);
}

uint32_t Register::hidden() const { return siblings - (winner == nullptr ? 0 : 1) + (number ? 0 : totals); }

Result<Bytes> Register::value() const {
  ensure(!empty(), "a register is read where there is one");
  if (!is_sum()) return winner->value;
  const Int128 total = *number + sum;
  if (!fits_64_bits(total)) return overflow();
  return to_decimal(total);
}

Register register_of(const Row& field) {
  Register out;
  for (const Live& l : field.live) out.count(l, baseline_of(field.baselines, l.dot.actor));
  return out;
}

Register Replica::View::string_register() const {
  Register out;
  for (const Live& l : string.row.live) out.count(l, std::nullopt);
  for (const Held& total : totals)
    for (const Live& l : total.row.live) out.count(l, total.row.baseline);
  return out;
}

// An update of several writes (draft.h) may give a value and the total behind it the same dot. Their records
// need rows of their own, so the value goes by an actor that differs in one bit, and has issued nothing.
Dot loser_among(const std::vector<Live>& totals, const Live& l) {
  const auto began_with_it = [&](const Live& add) { return Dot{add.dot.actor, add.started} == l.dot; };
  Dot out = l.dot;
  if (!l.is_total() && std::ranges::any_of(totals, began_with_it)) out.actor.random ^= 1;
  return out;
}

JournalRecord field_record(const Live& l, const std::vector<Live>& live, const Bytes& field) {
  JournalRecord out = record_of(l, field);
  out.loser = loser_among(live, l);
  return out;
}

Dot Replica::View::loser(const Live& l) const {
  for (const Held& total : totals)
    if (total.name == total_row(l.dot.actor)) return loser_among(total.row.live, l);
  return l.dot;
}

JournalRecord Replica::View::record(const Live& l) const {
  JournalRecord out = record_of(l, std::nullopt);
  out.loser = loser(l);
  return out;
}

Int128 counting(const Live& total, const std::optional<Baseline>& baseline) {
  const bool before = baseline && baseline->counter < total.started;
  if (before && canary(Canary::baseline_of_another_start)) return total.sum - baseline->sum;
  return !baseline || before ? total.sum : total.sum - baseline->sum;
}

std::optional<int64_t> parse_integer(BytesView text) {
  int64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (text.empty() || error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  const BytesView digits = text.front() == '-' ? text.substr(1) : text;
  if (digits.front() == '0' && text.size() > 1) return std::nullopt;  // one spelling a number
  return value;
}

std::string to_decimal(Int128 value) {
  if (value == 0) return "0";
  auto left = static_cast<Uint128>(value);
  if (value < 0) left = -left;
  std::string out;
  for (; left > 0; left /= 10) out.push_back(static_cast<char>('0' + static_cast<int>(left % 10)));
  if (value < 0) out.push_back('-');
  return {out.rbegin(), out.rend()};
}

bool fits_64_bits(Int128 value) { return value >= INT64_MIN && value <= INT64_MAX; }

// Mostly one walk: the rows before the items, and the first item. Fields lie behind the journal's rows, which
// are stepped over.
Replica::View Replica::view(const At& at, bool to_write) const {
  View out;
  const bool sweeping = sweep_of(at.prefix) != nullptr;
  const bool by_row = sweeping || dated_;  // whether an item has a live dot takes a closer look
  bool at_journal = false;
  const auto visit = [&](BytesView key, BytesView bytes) {
    const std::optional<RowKeyParts> parts = parse_row_key(key);
    ensure(parts.has_value(), "the store holds row keys");
    switch (parts->name.tag) {
      case RowTag::header:
        out.header = held_row(*parts, key, bytes, to_write);
        return true;
      case RowTag::string:
        out.string = held_row(*parts, key, bytes, to_write);
        return true;
      case RowTag::total:
        out.totals.push_back(held_row(*parts, key, bytes, to_write));
        return true;
      case RowTag::element:
      case RowTag::field:
        out.item_rows = true;
        (parts->name.tag == RowTag::element ? out.elements : out.fields) = !by_row && holds_live(bytes);
        return false;
      case RowTag::journal:
        at_journal = true;
        return false;
    }
    return false;
  };
  rows_.walk(at.prefix, key_end(at.prefix), std::cref(visit));
  if (at_journal && !sweeping)
    rows_.walk(tag_begin(at.prefix, RowTag::field), key_end(at.prefix), std::cref(visit));
  if (!by_row && (!out.item_rows || out.elements || out.fields)) return out;
  if (dated_) enter_time(at, out);
  out.item_rows = out.item_rows || sweeping;
  out.elements = out.item_rows && any_live(at, RowTag::element);
  out.fields = out.item_rows && !out.elements && any_live(at, RowTag::field);
  return out;
}

bool Replica::any_live(const At& at, RowTag tag) const {
  bool found = false;
  const auto visit = [&](BytesView, BytesView bytes) { return !(found = holds_live(bytes)); };
  walk_items(at.prefix, tag, {}, std::cref(visit));
  return found;
}

Type Replica::type(KeyView key) {
  if (!check_key(key)) return Type::none;
  const At at = locate(key);
  if (dated_ || sweep_of(at.prefix) != nullptr) return view(at, false).type();
  Type out = Type::none;
  bool undecided = false;  // there are more rows than were looked at
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const RowTag tag = parse_row_key(row_key)->name.tag;
    const bool live = tag != RowTag::header && tag != RowTag::journal && holds_live(bytes);
    if (live) out = tag == RowTag::element ? Type::set : tag == RowTag::field ? Type::map : Type::string;
    undecided = !live && (is_item(tag) || tag == RowTag::journal);
    return !live && !undecided;
  };
  rows_.walk(at.prefix, key_end(at.prefix), std::cref(visit));
  if (!undecided) return out;
  if (any_live(at, RowTag::element)) return Type::set;
  return any_live(at, RowTag::field) ? Type::map : Type::none;
}

// A write is merged right after it was made: what was read for it need not be read again.
void Replica::remember(At&& at, View&& view) {
  if (view.altered) return remembered_.reset();
  remembered_ = std::make_unique<Remembered>();
  remembered_->prefix = std::move(at.prefix);
  remembered_->item_rows = view.item_rows;
  remembered_->rows.reserve(4 + view.totals.size());
  for (Held* held : {&view.header, &view.string})
    if (held->present) remembered_->rows.push_back(std::move(*held));
  std::move(view.totals.begin(), view.totals.end(), std::back_inserter(remembered_->rows));
}

Result<Shown> Replica::read(KeyView key) {
  if (Status checked = check_key(key); !checked) return checked.error();
  const At at = locate(key);
  View view = this->view(at, false);
  Shown out;
  out.type = view.type();
  if (out.type == Type::none) return out;
  const bool fields = view.fields || (view.elements && any_live(at, RowTag::field));
  if (out.type != Type::string) {
    out.hidden = out.type == Type::set && fields ? 1 : 0;
    return out;
  }
  const Register string = view.string_register();
  if (dated_) out.until_ms = deadline_shown(at, view);
  out.hidden = string.hidden() + (view.elements ? 1 : 0) + (fields ? 1 : 0);
  if (!string.is_sum()) {  // it may be large: not copied
    std::vector<Live>& siblings = view.string.row.live;
    out.value = std::move(siblings[static_cast<size_t>(string.winner - siblings.data())].value);
    return out;
  }
  Result<Bytes> value = string.value();
  if (!value) return value.error();
  out.value = std::move(value).value();
  return out;
}

Result<Replica::Siblings> Replica::siblings(KeyView key) {
  if (Status checked = check_key(key); !checked) return checked.error();
  const At at = locate(key);
  View view = this->view(at, false);
  Siblings out;
  if (view.type() == Type::none) return out;
  if (view.type() != Type::string) return wrong_type();
  out.set = view.elements;
  out.map = view.fields || (view.elements && any_live(at, RowTag::field));
  const Register shown = view.string_register();
  if (shown.totals > 0) out.added = to_decimal(shown.sum);
  std::vector<Live>& live = view.string.row.live;
  for (Held& total : view.totals) std::ranges::move(total.row.live, std::back_inserter(live));
  add_siblings(std::move(live), out);
  return out;
}

void add_siblings(std::vector<Live>&& live, Replica::Siblings& out) {
  std::sort(live.begin(), live.end(),
            [](const Live& a, const Live& b) { return a.hlc != b.hlc ? a.hlc > b.hlc : a.dot > b.dot; });
  for (Live& l : live) {
    if (l.is_total()) {
      out.context.dots.push_back({l.dot, l.started, l.sum});
      continue;
    }
    out.context.dots.push_back({l.dot, std::nullopt, 0});
    out.values.push_back(std::move(l.value));
  }
}

// What a row's own context adds to the clock that the update's parts share: the kept context, and live dots
// that a repair brought ahead of the clock.
DotSet Replica::uncovered(const DotSet& context, const std::vector<Live>& live) const {
  DotSet out;
  if (!context.empty()) out = minus(context, clock_);
  for (const Live& l : live)
    if (!clock_.contains(l.dot)) out.insert(l.dot);
  return out;
}

// A part that has seen all that this replica has of the row, and adds nothing yet.
Part Replica::seen_part(const RowName& name, const Row& row, const DotSet& excluded) const {
  Part part;
  part.name = name;
  part.context = 0;
  part.extra = uncovered(row.context, row.live);
  if (!excluded.empty()) part.extra.join(minus(excluded, clock_));
  return part;
}

Delta Replica::begin_delta(const At& at, const Dot& dot) const {
  Delta delta;
  delta.key = Key(at.key);
  delta.dots.insert(dot);
  return delta;
}

// Over a field's row: as much as this replica has seen of it, and the totals that it holds as baselines.
Part Replica::over_field(const RowName& name, const Row& row, const View& view) const {
  Part part = seen_part(name, row, view.header.row.context);
  part.baselines = row.baselines;
  for (const Live& l : row.live)
    if (l.is_total()) join_baseline(part.baselines, l.dot.actor, {l.dot.counter, l.sum});
  return part;
}

// Over a field's siblings; its totals stay. The clock goes into `extra`, because a part's `context` would
// void the totals that it covers (rule 4).
Part Replica::over_field_siblings(const RowName& name, const Row& row, const View& view) const {
  Part part = seen_part(name, row, view.header.row.context);
  part.context = Part::kNoContext;
  part.extra.join(clock_);
  // Coalescing drops whatever a later part has seen. A sibling that shares the total's dot comes before it.
  for (const Live& l : row.live)
    if (l.is_total() && row.find(l.dot) == &l) part.extra.erase(l.dot);
  part.baselines = row.baselines;
  return part;
}

// The header has seen clock, kept context and live dots. What an item's row kept is a part of its own, since
// a context speaks of one row (rule 7), and so are a field's totals, of which contexts do not speak at all
// (rule 4). What a plain read of the key did not show goes to the journal.
//
// A set that is shown goes without a look at its elements: only those that keep a context have a part, and
// these are listed. Of fields each is looked at, and most have nothing to say but a value that is shown.
//
// The update does not repeat the parts of this actor's previous clear. It is ordered after that clear
// instead.
void Replica::clear_parts(const At& at, const View& view, const Dot& dot, Delta& delta) const {
  std::vector<Part>& parts = delta.parts;
  Part header = seen_part(header_row(), view.header.row, {});
  const Type shown = view.type();
  const bool fields = view.fields || (view.elements && any_live(at, RowTag::field));
  const bool elements_unread = !any_ahead() && (shown == Type::set || !view.elements);
  const bool fields_unread = !any_ahead() && (shown == Type::map || !fields);
  const auto visit = [&](BytesView key, BytesView bytes) {
    const RowName name = parse_row_key(key)->name;
    if (name.tag == RowTag::field && fields_unread && is_plain_field(bytes)) return true;
    Row row = decode_stored(name, bytes);
    strip(at.prefix, name, row);
    header.extra.join(uncovered({}, row.live));
    if (name.tag == RowTag::element) {
      if (canary(Canary::contexts_of_rows_merged))
        header.extra.join(row.context);
      else if (!row.context.empty())
        parts.push_back(seen_part(name, row, view.header.row.context));
      for (const Live& l : row.live)
        if (shown != Type::set) parts.push_back(journal_part(dot, element_record(l, row.subject)));
      return true;
    }
    Part part = over_field(name, row, view);
    if (!row.context.empty() || !part.baselines.empty()) parts.push_back(std::move(part));
    const Register field = register_of(row);
    for (const Live& l : row.live)
      if (shown != Type::map || !field.shows(l))
        parts.push_back(journal_part(dot, field_record(l, row.live, row.subject)));
    return true;
  };
  const Bytes begin = tag_begin(at.prefix, RowTag::element), end = tag_begin(at.prefix, RowTag::journal);
  const auto since = view.item_rows ? rows_.since_clear(at.prefix, dot.actor) : std::nullopt;
  if (since && clock_.contains(since->clear)) {
    delta.after.insert(since->clear);
    Bytes bytes;
    for (const RowName& name : since->rows)
      if (const Bytes key = row_key(at.prefix, name); rows_.get(key, bytes)) visit(key, bytes);
  } else if (view.item_rows) {
    if (elements_unread)
      walk_waiting(begin, end, std::cref(visit));
    else
      rows_.walk(begin, end, std::cref(visit));
    rows_.walk(tag_begin(at.prefix, RowTag::field), key_end(at.prefix), std::cref(visit));
  }
  parts.push_back(std::move(header));
}

// The rows that keep a context.
void Replica::walk_waiting(const Bytes& begin, const Bytes& end,
                           const std::function<bool(BytesView, BytesView)>& visit) const {
  Bytes bytes;
  const auto& waiting = waiting_.rows();
  for (auto row = waiting.lower_bound(begin); row != waiting.end() && row->first < end; ++row)
    if (rows_.get(row->first, bytes) && !visit(row->first, bytes)) return;
}

// Over the key's siblings; totals and other types stay. The writer has been shown what a plain read shows and
// nothing else: the rest goes to the conflict journal (rule 6).
Delta Replica::over_siblings(const At& at, const View& view, const Dot& dot, std::vector<Live> live) const {
  Delta delta = begin_delta(at, dot);
  delta.contexts.push_back(clock_);
  Part string = seen_part(string_row(), view.string.row, {});
  string.live = std::move(live);
  const Register shown = view.string_register();
  if (canary(Canary::siblings_left))
    for (const Live& l : view.string.row.live)
      if (!shown.shows(l)) insert_sorted(string.live, {.dot = l.dot, .standing = true});
  delta.parts.push_back(std::move(string));

  for (const Live& l : view.string.row.live)
    if (!shown.shows(l) && !canary(Canary::journal_dropped))
      delta.parts.push_back(journal_part(dot, view.record(l)));
  return delta;
}

// Over the totals, too: it records them as baselines and passes on those that it holds.
Delta Replica::over_string(const At& at, const View& view, const Dot& dot, std::vector<Live> live) const {
  Delta delta = over_siblings(at, view, dot, std::move(live));
  const Register shown = view.string_register();
  for (const Held& total : view.totals) {
    Part part;
    part.name = total.name;
    part.baseline = total.row.baseline;
    for (const Live& l : total.row.live) {
      if (!canary(Canary::set_leaves_totals))
        part.baseline = later(part.baseline, Baseline{l.dot.counter, l.sum});
      if (!shown.shows(l)) delta.parts.push_back(journal_part(dot, view.record(l)));
    }
    delta.parts.push_back(std::move(part));
  }
  return delta;
}

// SET and DEL supersede all that they hold.
Delta Replica::plain(const At& at, const View& view, const Dot& dot, std::vector<Live> live) const {
  Delta delta = over_string(at, view, dot, std::move(live));
  clear_parts(at, view, dot, delta);
  sort_parts(delta.parts);
  return delta;
}

Result<Mutation> Replica::set(KeyView key, BytesView value, const Dot& dot, Hlc hlc) {
  if (Status checked = check_key(key); !checked) return checked.error();
  if (Status checked = check_value(value); !checked) return checked.error();
  At at = locate(key);
  View view = this->view(at, true);
  Mutation out{plain(at, view, dot, {sibling(dot, hlc, value)}), 1, {}};
  remember(std::move(at), std::move(view));
  return out;
}

Result<Mutation> Replica::del(KeyView key, const Dot& dot, Hlc) {
  if (Status checked = check_key(key); !checked) return checked.error();
  At at = locate(key);
  View view = this->view(at, true);
  if (view.type() == Type::none) return Mutation{};
  Mutation out{plain(at, view, dot, {}), 1, {}};
  remember(std::move(at), std::move(view));
  return out;
}

// The total runs on while an add of it still counts, else it starts anew and names that counter (rule 5). It
// needs no context, and takes along the baseline that this replica holds of it (rule 4).
Result<Mutation> Replica::add(KeyView key, int64_t amount, const Dot& dot, Hlc) {
  if (Status checked = check_key(key); !checked) return checked.error();
  At at = locate(key);
  View view = this->view(at, true);
  if (!view.has_string() && view.type() != Type::none) return wrong_type();
  const Register shown = view.string_register();
  if (!shown.number) return no_number();
  const Int128 sum = *shown.number + shown.sum + amount;
  if (!fits_64_bits(sum)) return overflow();

  Part part;
  part.name = total_row(dot.actor);
  Live total;
  total.dot = dot;
  total.started = dot.counter;
  total.sum = amount;
  for (const Held& held : view.totals) {
    if (held.name != part.name) continue;
    part.baseline = held.row.baseline;
    for (const Live& l : held.row.live) {
      total.started = l.started;
      total.sum = l.sum + amount;
      part.after_add = l.dot.counter;
    }
  }
  part.live.push_back(std::move(total));
  Delta delta = begin_delta(at, dot);
  delta.after_add = part.after_add;
  delta.parts.push_back(std::move(part));
  remember(std::move(at), std::move(view));
  return Mutation{std::move(delta), 0, to_decimal(sum)};
}

// Up to the smaller of the named and the held counter: what a client names is not trusted further.
std::optional<Baseline> named_baseline(const Live& total, const NamedContext& named) {
  std::optional<Baseline> out;
  for (const NamedContext::Named& name : named.dots) {
    if (!name.total_started || name.dot.actor != total.dot.actor) continue;
    if (name.dot.counter >= total.dot.counter)
      out = later(out, Baseline{total.dot.counter, total.sum});
    else if (*name.total_started == total.started && name.dot.counter >= total.started)
      out = later(out, Baseline{name.dot.counter, name.total_sum});
  }
  return out;
}

bool is_named(const Live& live, const NamedContext& named) {
  return std::ranges::any_of(named.dots, [&](const auto& one) { return one.dot == live.dot; });
}

Status leave_standing(const std::vector<Live>& held, const NamedContext& named, Part& part) {
  size_t bytes = part.live.front().value.size();
  for (const Live& l : held) {
    if (l.is_total() || is_named(l, named)) continue;
    insert_sorted(part.live, {.dot = l.dot, .standing = true});
    bytes += l.value.size();
  }
  const size_t standing = part.live.size() - 1;
  if (standing <= kSiblingsMax && (standing == 0 || bytes <= kSiblingsBytesMax)) return ok();
  return {Errc::too_large, "the context keeps " + std::to_string(standing) + " other values, and " +
                               std::to_string(bytes) +
                               " bytes including the new value, which is too much: read the key again, and "
                               "write with the new context"};
}

Result<Mutation> Replica::set_with_context(KeyView key, BytesView value, const NamedContext& named,
                                           const Dot& dot, Hlc hlc) {
  if (Status checked = check_key(key); !checked) return checked.error();
  if (Status checked = check_value(value); !checked) return checked.error();
  At at = locate(key);
  View view = this->view(at, true);
  Delta delta = begin_delta(at, dot);
  delta.contexts.push_back(clock_);
  Part string = seen_part(string_row(), view.string.row, {});
  string.live.push_back(sibling(dot, hlc, value));
  if (Status few = leave_standing(view.string.row.live, named, string); !few) return few.error();
  if (canary(Canary::context_of_the_future))
    for (const auto& name : named.dots) string.extra.insert(name.dot);
  delta.parts.push_back(std::move(string));
  for (const Held& total : view.totals) {
    Part part;
    part.name = total.name;
    part.baseline = total.row.baseline;
    for (const Live& l : total.row.live) part.baseline = later(part.baseline, named_baseline(l, named));
    delta.parts.push_back(std::move(part));
  }
  remember(std::move(at), std::move(view));
  return Mutation{std::move(delta), 1, {}};
}

}  // namespace atolldb::crdt
