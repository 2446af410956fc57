// Conflicts that are put right: what a read does not show is written anew, and what the journal says of it
// goes in the same update.
#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

namespace {

// A sum that is brought back leaves a mark in the journal: a region that was away may bring the total's
// record again, or one with more adds of the same total. A mark is a record of a total that started at 0,
// which counts for nobody. Its `loser` is the update that wrote it, its field says of what it speaks, and its
// sum how much is back.
struct Mark {
  Dot up_to;  // the last add that is back
  uint64_t started = 0;
  RowId field{};  // zero: of the key itself
};

JournalRecord record_of_mark(const Mark& mark, const Dot& dot, Int128 sum) {
  const auto packed = pack(mark.up_to);
  Bytes field(packed.data(), packed.size());
  append_big_endian(field, mark.started);
  field.append(mark.field.data(), mark.field.size());
  return {.type = RowTag::total, .loser = dot, .sum = sum, .field = std::move(field)};
}

std::optional<Mark> mark_of(const JournalRecord& record) {
  constexpr size_t kStarted = kDotBytes, kField = kStarted + sizeof(uint64_t);
  if (!is_mark(record) || record.field->size() != kField + sizeof(RowId)) return std::nullopt;
  const BytesView bytes = *record.field;
  Mark out;
  out.up_to = unpack_dot(bytes.substr(0, kStarted));
  out.started = read_big_endian(bytes.substr(kStarted, sizeof(uint64_t)));
  std::copy_n(bytes.data() + kField, out.field.size(), out.field.data());
  return out;
}

// The journal's records of one total.
struct OfTotal {
  std::vector<RowName> rows;
  Dot up_to;  // of the largest record
  Int128 sum = 0;
  Dot back_up_to;
  Int128 back = 0;
};

void add_record_of(const JournalRecord& record, const JournalRecord& lost, OfTotal& out) {
  const RowId field = lost.field ? field_row(*lost.field).id : RowId{};
  if (const auto mark = mark_of(record)) {
    if (mark->up_to.actor != lost.loser.actor || mark->started != lost.started || mark->field != field)
      return;
    out.rows.push_back(name_of(record));
    if (mark->up_to.counter <= out.back_up_to.counter) return;
    out.back_up_to = mark->up_to;
    out.back = record.sum;
    return;
  }
  const bool same = record.type == RowTag::total && record.loser.actor == lost.loser.actor &&
                    record.started == lost.started && record.field == lost.field;
  if (!same) return;
  out.rows.push_back(name_of(record));
  if (record.loser.counter <= out.up_to.counter) return;
  out.up_to = record.loser;
  out.sum = record.sum;
}

constexpr size_t kMembersBeforeMapMax = kStoredMembersMax;

Error gone() { return {Errc::not_found, "this conflict is gone"}; }

}  // namespace

bool is_mark(const JournalRecord& record) {
  return record.type == RowTag::total && record.started == 0 && record.field;
}

// A superseded update writes its own values down, and with them the whole running total of a field.
bool never_counted(const JournalRecord& record, const std::vector<Live>& row) {
  return record.type == RowTag::total && !is_mark(record) && find(row, record.loser) != nullptr;
}

RowName record_row(const Conflict& conflict) {
  if (conflict.field) return journal_row(conflict.dot, *conflict.field);
  return conflict.what == Hidden::element ? journal_row(conflict.dot, conflict.value)
                                          : journal_row(conflict.dot);
}

// The records of what is shown now, if that is not what was.
std::vector<Part> Replica::unseen(const At& at, const Conflict& conflict, const Dot& shown,
                                  const Dot& dot) const {
  std::vector<Part> out;
  if (shown.counter == 0) return out;
  const auto record = [&](const Register& now, const std::vector<Live>& live, const View* of_string) {
    if (now.winner != nullptr && now.winner->dot == shown) return;
    for (const Live& l : live)
      if (now.shows(l))
        out.push_back(
            journal_part(dot, of_string ? of_string->record(l) : field_record(l, live, *conflict.field)));
  };
  if (!conflict.field) {
    const View view = this->view(at, false);
    const Register now = view.string_register();
    record(now, view.string.row.live, &view);
    for (const Held& total : view.totals) record(now, total.row.live, &view);
    return out;
  }
  const RowName name = field_row(*conflict.field);
  if (const std::optional<Row> row = get(row_key(at.prefix, name), name))
    record(register_of(*row), row->live, nullptr);
  return out;
}

Result<Mutation> Replica::write_back(KeyView key, const Conflict& conflict, const Dot& shown, const Dot& dot,
                                     Hlc hlc) {
  if (Status checked = check_key(key); !checked) return checked.error();
  switch (conflict.what) {
    case Hidden::added:
      return conflict.lost ? write_back_sum(key, conflict, dot, hlc) : uncover_sum(key, conflict, shown, dot);
    case Hidden::element: {
      Result<Mutation> out = sadd(key, {conflict.value}, dot, hlc);
      if (!out) return out;
      forget(locate(key), {record_row(conflict)}, *out->delta);
      sort_parts(out->delta->parts);
      if (type(key) == Type::none) out->until_ms = conflict.until_ms;
      return out;
    }
    case Hidden::set:
    case Hidden::map:
      return uncover(key, conflict, shown, dot);
    case Hidden::value:
      break;
  }
  return write_back_value(key, conflict, shown, dot, hlc);
}

Result<Mutation> Replica::write_back_value(KeyView key, const Conflict& conflict, const Dot& shown,
                                           const Dot& dot, Hlc hlc) {
  if (!conflict.field && is_other(type(key), Type::string)) return wrong_type();
  const At at = locate(key);
  std::vector<Part> unseen = this->unseen(at, conflict, shown, dot);
  Result<Mutation> out = conflict.field ? hset(key, {{*conflict.field, conflict.value}}, dot, hlc)
                                        : set(key, conflict.value, dot, hlc);
  if (!out) return out;
  Delta& delta = *out->delta;
  const RowName record = record_row(conflict);
  std::erase_if(delta.parts, [&](const Part& part) {
    return part.name == record || (canary(Canary::restore_drops_others) && part.name.tag == RowTag::journal);
  });
  forget(at, {record}, delta);
  std::ranges::move(unseen, std::back_inserter(delta.parts));
  sort_parts(delta.parts);
  out->count = 1;
  // A field of a map that is there expires with the map.
  if (!conflict.field || type(key) == Type::none) out->until_ms = conflict.until_ms;
  return out;
}

Result<Mutation> Replica::write_back_sum(KeyView key, const Conflict& lost, const Dot& dot, Hlc hlc) {
  const At at = locate(key);
  const RowName name = record_row(lost);
  const std::optional<Row> row = get(row_key(at.prefix, name), name);
  if (!row || row->live.empty()) return gone();
  const Result<JournalRecord> record = decode_journal_record(row->subject);
  ensure(record.has_value(), "journal rows hold journal records");
  OfTotal told;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const RowName of = parse_row_key(row_key)->name;
    Row one = decode_stored(of, bytes);
    strip(at.prefix, of, one);
    if (one.live.empty()) return true;
    const JournalRecord other = *decode_journal_record(one.subject);
    if (!never_counted(other, one.live)) add_record_of(other, *record, told);
    return true;
  };
  rows_.walk(tag_begin(at.prefix, RowTag::journal), tag_begin(at.prefix, RowTag::field), std::cref(visit));

  const Int128 left = told.back_up_to.counter >= told.up_to.counter ? 0 : told.sum - told.back;
  if (left == 0) {  // the record had come again: all of it is back, and the mark stays
    std::erase_if(told.rows, [&](const RowName& one) {
      return is_mark(*decode_journal_record(get(row_key(at.prefix, one), one)->subject));
    });
    Result<Mutation> out = expire(key, told.rows, dot, hlc);
    if (out) out->count = 0;  // nothing came back
    return out;
  }
  if (!fits_64_bits(left)) return overflow();
  const auto amount = static_cast<int64_t>(left);
  Result<Mutation> out = lost.field ? hadd(key, *lost.field, amount, dot, hlc) : add(key, amount, dot, hlc);
  if (!out && out.error().code == Errc::invalid)
    return {Errc::wrong_type, "the sum was counted for a number, and text stands there now"};
  if (!out) return out;
  Delta& delta = *out->delta;
  forget(at, told.rows, delta);
  const Mark mark{told.up_to, record->started, lost.field ? field_row(*lost.field).id : RowId{}};
  if (!canary(Canary::restore_leaves_no_mark))
    delta.parts.push_back(journal_part(dot, record_of_mark(mark, dot, told.sum)));
  sort_parts(delta.parts);
  out->count = 1;
  if (type(key) == Type::none) out->until_ms = lost.until_ms;
  return out;
}

// The text before a sum goes. The sum is not written anew: whoever overwrites it at the same time writes its
// record, and then it would count twice.
Result<Mutation> Replica::uncover_sum(KeyView key, const Conflict& conflict, const Dot& shown,
                                      const Dot& dot) {
  const At at = locate(key);
  const View view = this->view(at, false);
  if (!conflict.field) {
    Delta delta = over_siblings(at, view, dot, {});
    leave_timers(at, delta.parts.front());  // they are about the sum
    for (Part& record : unseen(at, conflict, shown, dot)) delta.parts.push_back(std::move(record));
    sort_parts(delta.parts);
    return Mutation{std::move(delta), 1, {}};
  }
  const RowName name = field_row(*conflict.field);
  const std::optional<Row> row = get(row_key(at.prefix, name), name);
  if (!row) return gone();
  Delta delta = begin_delta(at, dot);
  delta.contexts.push_back(clock_);
  delta.parts.push_back(over_field_siblings(name, *row, view));
  const Register now = register_of(*row);
  for (const Live& l : row->live)
    if (!l.is_total() && !now.shows(l))
      delta.parts.push_back(journal_part(dot, field_record(l, row->live, row->subject)));
  for (Part& record : unseen(at, conflict, shown, dot)) delta.parts.push_back(std::move(record));
  sort_parts(delta.parts);
  return Mutation{std::move(delta), 1, {}};
}

// A whole set or map is shown again once what stands before it is gone.
Result<Mutation> Replica::uncover(KeyView key, const Conflict& conflict, const Dot& shown, const Dot& dot) {
  const At at = locate(key);
  const View view = this->view(at, false);
  const Type before = view.type();
  Delta delta = over_string(at, view, dot, {});
  leave_timers(at, delta.parts.front());  // they are about what is shown then
  std::ranges::move(unseen(at, conflict, shown, dot), std::back_inserter(delta.parts));
  size_t members = 0;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    if (!holds_live(bytes)) return true;
    const RowName name = parse_row_key(row_key)->name;
    const Row row = decode_stored(name, bytes);
    delta.parts.push_back(seen_part(name, row, view.header.row.context));
    for (const Live& l : row.live)
      if (before != Type::set) delta.parts.push_back(journal_part(dot, element_record(l, row.subject)));
    return ++members <= kMembersBeforeMapMax;
  };
  if (conflict.what == Hidden::map && view.elements)
    walk_items(at.prefix, RowTag::element, {}, std::cref(visit));
  if (members > kMembersBeforeMapMax)
    return {Errc::too_large, "a set with more than " + std::to_string(kMembersBeforeMapMax) +
                                 " members stands before the map: remove its members first"};
  sort_parts(delta.parts);
  return Mutation{std::move(delta), 1, {}};
}

}  // namespace atolldb::crdt
