// Conflicts of a key, by the places where they can be: behind the value of the key, behind that of a field,
// and in the journal.
#include <algorithm>

#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kRowsOfAKey = 4;  // that are looked at before its fields

// The value that a register shows, or nothing if its sum leaves 64 bits.
Bytes shown_of(const Register& shown) {
  const Result<Bytes> value = shown.value();
  return value ? *value : Bytes();
}

void name_winner(const Register& shown, Conflict& out) {
  if (shown.winner == nullptr) return;
  out.shown_dot = shown.winner->dot;
  out.shown_hlc = shown.winner->hlc;
}

// All adds behind a text are one conflict.
void add_hidden(const std::vector<const Live*>& live, const Register& shown,
                const std::optional<Bytes>& field, std::vector<Conflict>& out) {
  std::optional<size_t> sum;
  for (const Live* l : live) {
    if (shown.shows(*l)) continue;
    if (l->is_total() && sum) {
      out[*sum].by.push_back(l->dot);
      continue;
    }
    if (l->is_total()) sum = out.size();
    Conflict one;
    one.what = l->is_total() ? Hidden::added : Hidden::value;
    one.field = field;
    one.value = l->is_total() ? to_decimal(shown.sum) : l->value;
    one.dot = l->dot;
    one.hlc = l->hlc;
    one.until_ms = l->until_ms;
    one.shown = shown_of(shown);
    name_winner(shown, one);
    out.push_back(std::move(one));
  }
}

Conflict lost(JournalRecord&& record, const Row& row) {
  Conflict out;
  out.lost = true;
  out.what = record.type == RowTag::total     ? Hidden::added
             : record.type == RowTag::element ? Hidden::element
                                              : Hidden::value;
  out.field = std::move(record.field);
  out.value = record.type == RowTag::total ? to_decimal(record.sum) : std::move(record.value);
  out.dot = record.loser;
  out.hlc = record.hlc;
  for (const Live& l : row.live) {
    out.by.push_back(l.dot);
    out.until_ms = l.until_ms;  // each has that of the value
  }
  return out;
}

}  // namespace

std::vector<Conflict> written_down(const Delta& delta) {
  std::vector<Conflict> out;
  for (const Part& part : delta.parts) {
    if (part.name.tag != RowTag::journal || part.live.empty()) continue;
    Result<JournalRecord> record = decode_journal_record(part.subject);
    if (!record || is_mark(*record) || never_counted(*record, part.live)) continue;
    record->value.clear();
    Row row;
    row.live = part.live;
    out.push_back(lost(std::move(*record), row));
  }
  return out;
}

// An update that wrote one of the collection's items.
Dot Replica::any_item(const At& at, RowTag tag) const {
  Dot out;
  const auto first = [&](BytesView key, BytesView bytes) {
    if (!holds_live(bytes)) return true;
    out = decode_stored(parse_row_key(key)->name, bytes).live.front().dot;
    return false;
  };
  walk_items(at.prefix, tag, {}, std::cref(first));
  return out;
}

std::vector<Conflict> Replica::hidden_of_key(const At& at) const {
  std::vector<Conflict> out;
  const View view = this->view(at, false);
  const Type type = view.type();
  if (type == Type::none) return out;
  const Register shown = view.string_register();
  std::vector<const Live*> live;
  for (const Live& l : view.string.row.live) live.push_back(&l);
  for (const Held& total : view.totals)
    for (const Live& l : total.row.live) live.push_back(&l);
  add_hidden(live, shown, std::nullopt, out);
  for (Conflict& one : out)
    if (one.what == Hidden::value) one.dot = view.loser(*view.string.row.find(one.dot));
  const bool fields = view.fields || (view.elements && any_live(at, RowTag::field));
  const auto add_whole = [&](Hidden what) {
    Conflict one;
    one.what = what;
    one.dot = any_item(at, what == Hidden::set ? RowTag::element : RowTag::field);
    if (type == Type::string) one.shown = shown_of(shown);
    name_winner(shown, one);
    if (type == Type::set) one.shown_dot = any_item(at, RowTag::element);
    out.push_back(std::move(one));
  };
  if (view.elements && type != Type::set) add_whole(Hidden::set);
  if (fields && type != Type::map) add_whole(Hidden::map);
  return out;
}

std::vector<Conflict> Replica::conflicts(KeyView key, const RowName& place) const {
  std::vector<Conflict> out;
  const At at = locate(key);
  if (place.tag == RowTag::string) return hidden_of_key(at);
  if (place.tag == RowTag::field) {
    const auto row = get(row_key(at.prefix, place), place);
    if (!row || row->live.empty()) return out;
    std::vector<const Live*> live;
    for (const Live& l : row->live) live.push_back(&l);
    add_hidden(live, register_of(*row), row->subject, out);
    for (Conflict& one : out)
      if (one.what == Hidden::value) one.dot = loser_among(row->live, *row->find(one.dot));
    return out;
  }
  walk_records(at, [&](JournalRecord&& record, const Row& row) {
    out.push_back(lost(std::move(record), row));
    return true;
  });
  if (!out.empty()) tell_shown(at, out);
  return out;
}

// Adds to each lost value what stands in its place now.
void Replica::tell_shown(const At& at, std::vector<Conflict>& lost) const {
  const View view = this->view(at, false);
  const Register of_key = view.string_register();
  for (Conflict& one : lost) {
    std::optional<Row> row;
    if (one.field) row = get(row_key(at.prefix, field_row(*one.field)), field_row(*one.field));
    const Register shown = !one.field ? of_key : row ? register_of(*row) : Register();
    if (shown.empty()) continue;
    one.shown = shown_of(shown);
    name_winner(shown, one);
  }
}

// Visits the records that are there, until `visit` returns false.
void Replica::walk_records(const At& at,
                           const std::function<bool(JournalRecord&&, const Row&)>& visit) const {
  const auto look = [&](BytesView key_of_row, BytesView bytes) {
    if (!holds_live(bytes)) return true;
    const RowName name = parse_row_key(key_of_row)->name;
    Row row = decode_stored(name, bytes);
    if (dated_ && strip(at.prefix, name, row) && row.live.empty()) return true;
    Result<JournalRecord> record = decode_journal_record(row.subject);
    ensure(record.has_value(), "a stored journal record was validated");
    return is_mark(*record) || never_counted(*record, row.live) || visit(std::move(*record), row);
  };
  rows_.walk(tag_begin(at.prefix, RowTag::journal), tag_begin(at.prefix, RowTag::field), std::cref(look));
}

// Counts expired values, too: a deadline may be taken back.
bool Replica::in_conflict(KeyView key, const RowName& place) const {
  const AnyTime any(*this);
  const At at = locate(key);
  if (place.tag == RowTag::string) {
    const View view = this->view(at, false);
    const int types = (view.has_string() ? 1 : 0) + (view.elements ? 1 : 0) +
                      (view.fields || (view.elements && any_live(at, RowTag::field)) ? 1 : 0);
    return types > 1 || (view.has_string() && view.string_register().hidden() > 0);
  }
  if (place.tag == RowTag::field) {
    const auto row = get(row_key(at.prefix, place), place);
    return row && !row->live.empty() && register_of(*row).hidden() > 0;
  }
  bool found = false;
  walk_records(at, [&](JournalRecord&&, const Row&) { return !(found = true); });
  return found;
}

size_t Replica::largest_register(const Delta& delta) const {
  const auto is_standing = [](const Live& l) { return l.standing; };
  const auto is_value = [](const Live& l) { return !l.standing && !l.is_total(); };
  size_t largest = 0;
  for (const Part& part : delta.parts) {
    const auto value = std::ranges::find_if(part.live, is_value);
    if (value == part.live.end()) continue;
    size_t bytes = value->value.size();
    if (std::ranges::any_of(part.live, is_standing))
      if (const auto row = get(row_key(locate(delta.key).prefix, part.name), part.name))
        for (const Live& l : row->live) bytes += find(part.live, l.dot) != nullptr ? l.value.size() : 0;
    largest = std::max(largest, bytes);
  }
  return largest;
}

// Looks at the beginning of each key, and at every field.
Replica::ConflictPlaces Replica::find_conflicts(BytesView from, BytesView to, size_t rows_max) const {
  ConflictPlaces out;
  const Bytes end = to.empty() ? partition_end(partition_) : Bytes(to);
  out.next = from.empty() ? partition_begin(partition_) : Bytes(from);
  while (out.looked_at < rows_max) {
    Key key;
    Bytes prefix;
    RowTag tag{};
    rows_.walk(out.next, end, [&](BytesView row_key, BytesView) {
      const std::optional<RowKeyParts> parts = parse_row_key(row_key);
      ensure(parts.has_value(), "the store holds row keys");
      key = Key(parts->key);
      prefix = parts->prefix;
      tag = parts->name.tag;
      return false;
    });
    if (prefix.empty()) {
      out.next.clear();
      return out;
    }
    if (tag != RowTag::field) {
      for (const RowName& place : {string_row(), journal_place()})
        if (in_conflict(key, place)) out.places.emplace_back(key, place);
      out.next = tag_begin(prefix, RowTag::field);
      out.looked_at += kRowsOfAKey;
      continue;
    }
    const Bytes behind = key_end(prefix);
    Bytes rest;
    const auto visit = [&](BytesView row_key, BytesView bytes) {
      if (out.looked_at++ >= rows_max) {
        rest = row_key;
        return false;
      }
      if (is_plain_field(bytes)) return true;
      const RowName name = parse_row_key(row_key)->name;
      Row row = decode_stored(name, bytes);
      strip_cleared(prefix, name, row);
      if (!row.live.empty() && register_of(row).hidden() > 0) out.places.emplace_back(key, name);
      return true;
    };
    rows_.walk(out.next, behind, std::cref(visit));
    out.next = rest.empty() ? behind : rest;
  }
  return out;
}

}  // namespace atolldb::crdt
