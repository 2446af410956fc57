#include "crdt/types/registers/register_conflicts.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/replica.h"
#include "crdt/types/registers/folded_totals.h"

namespace atolldb::crdt {

namespace {

// Restoring a lost sum leaves a *mark* in the journal, so that no increment is restored twice. A region that
// was unreachable may later deliver the total's record again, or a record with more increments of that total.
//
// A mark is stored as the record of a field's total with `started` = 0, which no real total has. The record's
// `loser` is the update that wrote the mark, its field name encodes this struct, and its sum is the amount
// that has been restored.
struct Mark {
  Dot up_to;  // the last increment that has been restored
  uint64_t started = 0;
  RowId item{};  // the row id of the field, or zero for a key's own counter
};

bool is_mark(const JournalRecord& record) {
  return record.type == RowTag::total && record.started == 0 && record.field;
}

// Subtracts from a total's journal record the increments from before the key last expired.
void leave_out(const EarlierSum& earlier, JournalRecord& total) {
  total.started = earlier.counter + 1;
  total.sum =
      is_decimal_sum(total.sum)
          ? pack_decimal_sum((unpack_sum(total.sum) - unpack_sum(earlier.sum)).rounded(kDecimalSumDigits))
          : total.sum - earlier.sum;
}

JournalRecord record_of_mark(const Mark& mark, const Dot& dot, Int128 sum) {
  const auto packed = pack(mark.up_to);
  Bytes field(packed.data(), packed.size());
  append_big_endian(field, mark.started);
  field.append(mark.item.data(), mark.item.size());
  return {.row = RowTag::field, .type = RowTag::total, .loser = dot, .sum = sum, .field = std::move(field)};
}

std::optional<Mark> mark_of(const JournalRecord& record) {
  constexpr size_t kStarted = kDotBytes, kItem = kStarted + sizeof(uint64_t);
  if (!record.field || !is_mark(record) || record.field->size() != kItem + sizeof(RowId)) return std::nullopt;
  const BytesView bytes = *record.field;
  Mark out;
  out.up_to = unpack_dot(bytes.substr(0, kStarted));
  out.started = read_big_endian(bytes.substr(kStarted, sizeof(uint64_t)));
  std::copy_n(bytes.data() + kItem, out.item.size(), out.item.data());
  return out;
}

// A superseded conditional write journals its own values, including a field's whole running total. No part of
// that total was lost. Returns whether `record` is such a total.
bool never_counted(const JournalRecord& record, const std::vector<Live>& live) {
  return record.type == RowTag::total && !is_mark(record) && find(live, record.loser) != nullptr;
}

// The journal's records of one lost total, and the marks that earlier restores of the total have left.
struct TotalHistory {
  std::vector<RowName> records, marks;
  Dot up_to;  // the last increment of the newest record, whose sum is `sum`
  Int128 sum = 0;
  Dot back_up_to;  // the last increment that was restored; `back` is the restored sum
  Int128 back = 0;

  Decimal missing() const {
    return back_up_to.counter >= up_to.counter ? Decimal() : unpack_sum(sum) - unpack_sum(back);
  }
};

TotalHistory history_of(const KeyRows& key, const JournalRecord& lost, const RowId& item) {
  TotalHistory out;
  walk_journal(key, [&](JournalRecord&& record, const Row& row) {
    if (const std::optional<Mark> mark = mark_of(record)) {
      if (mark->up_to.actor != lost.loser.actor || mark->started != lost.started || mark->item != item)
        return true;
      out.marks.push_back(name_of(record));
      if (mark->up_to.counter <= out.back_up_to.counter) return true;
      out.back_up_to = mark->up_to;
      out.back = record.sum;
      return true;
    }
    const bool same = record.type == RowTag::total && record.loser.actor == lost.loser.actor &&
                      record.started == lost.started && record.row == lost.row && record.field == lost.field;
    if (!same || never_counted(record, row.live)) return true;
    out.records.push_back(name_of(record));
    if (record.loser.counter <= out.up_to.counter) return true;
    out.up_to = record.loser;
    out.sum = record.sum;
    return true;
  });
  return out;
}

}  // namespace

// -- Journal records

// A script or transaction may give a value and a total the same dot. Journal rows are named by dots, so the
// value is recorded under an unused actor id that differs in one bit.
JournalRecord record_of(const Live& l, const std::vector<Live>& beside) {
  const RowTag type = l.is_total() ? RowTag::total : RowTag::string;
  JournalRecord out{.row = type, .type = type, .loser = l.dot, .until_ms = l.until_ms};
  if (l.is_total()) {
    out.started = l.started;
    out.sum = l.sum;
    if (!l.earlier.empty()) leave_out(l.earlier.back(), out);
    return out;
  }
  out.hlc = l.hlc;
  out.value = l.value;
  // Two regions may record different bytes of one head, and their records must not share a row.
  if (l.form == ValueForm::expanded)
    out.loser.actor.random ^= static_cast<uint32_t>(hash_of({}, l.value).low);
  const auto began_with_it = [&](const Live& total) {
    return total.dot.actor == l.dot.actor && (total.started == l.dot.counter || !total.earlier.empty());
  };
  const auto is_own_total = [&](const BasisWrite& included) {
    return included.dot.actor == l.dot.actor && is_decimal_sum(included.sum);
  };
  if (std::ranges::any_of(beside, began_with_it) || std::ranges::any_of(l.basis, is_own_total))
    out.loser.actor.random ^= 1;
  return out;
}

JournalRecord record_of(const Live& l, const KeyState& key) {
  for (const HeldRow& total : key.totals())
    if (actor_of(total.name) == l.dot.actor)
      return record_of(as_journalled(l, total.row.baseline), total.row.live);
  return record_of(l, std::vector<Live>());
}

bool is_register_loss(const JournalRecord& record, const std::vector<Live>& live) {
  return !is_mark(record) && !never_counted(record, live);
}

void describe_register_loss(JournalRecord&& record, Conflict& conflict) {
  const bool total = record.type == RowTag::total;
  conflict.what = total ? Hidden::added : Hidden::value;
  conflict.value = total ? sum_text(record.sum) : std::move(record.value);
}

// -- Listing

void describe_winner(const Register& shown, Conflict& conflict) {
  if (shown.empty()) return;
  if (Result<Bytes> value = shown.value()) conflict.shown = std::move(value).value();
  if (shown.winner == nullptr) return;
  conflict.shown_dot = shown.winner->dot;
  conflict.shown_hlc = shown.winner->hlc;
}

void add_open_conflict(const Register& shown, JournalRecord&& hidden, std::vector<Conflict>& conflicts) {
  const bool is_total = hidden.type == RowTag::total;
  if (is_total) {
    const auto sum = std::ranges::find(conflicts, Hidden::added, &Conflict::what);
    if (sum != conflicts.end()) return sum->by.push_back(hidden.loser);
  }
  Conflict& conflict = conflicts.emplace_back(conflict_of(hidden));
  describe_register_loss(std::move(hidden), conflict);
  if (is_total) conflict.value = added_to(shown).value_or(Bytes());
  describe_winner(shown, conflict);
}

// -- Writing back

bool has_seen_winner(const WriteBack& request, const Register& shown) {
  return request.shown.counter == 0 || (shown.winner != nullptr && shown.winner->dot == request.shown);
}

void finish_write_back(const KeyRows& key, const WriteBack& request, std::vector<Part>&& unseen,
                       Mutation& write) {
  Delta& delta = write.update();
  const RowName record = record_row(request.conflict);
  std::erase_if(delta.parts, [&](const Part& part) {
    return part.name == record || (canary("restore_drops_others") && part.name.tag == RowTag::journal);
  });
  remove_records(key, {record}, delta);
  std::ranges::move(unseen, std::back_inserter(delta.parts));
  sort_parts(delta.parts);
  write.count = 1;
}

Result<Mutation> write_back_sum(Replica& replica, const WriteBack& request, const RowId& item,
                                const std::function<Result<Mutation>(const Amount&)>& add) {
  const KeyRows key(replica, request.key);
  const std::optional<Row> row = key.get(record_row(request.conflict));
  if (!row || row->live.empty()) return conflict_gone();
  const JournalRecord lost = stored_record(*row);
  const TotalHistory history = history_of(key, lost, item);

  const Decimal missing = history.missing();
  if (missing.is_zero()) {  // The sum was restored before, so only the records go and the mark stays.
    Result<Mutation> out = expire_records(replica, request.key, history.records, request.dot);
    if (out) out->count = 0;
    return out;
  }
  const std::optional<int64_t> integer = parse_integer(missing.text());
  if (!integer && !is_decimal_sum(history.sum)) return overflow();
  Result<Mutation> out = is_decimal_sum(history.sum) ? add(missing) : add(integer.value_or(0));
  if (!out && out.error().code == Errc::invalid)
    return {Errc::wrong_type, "the sum was counted for a number, and text stands there now"};
  if (!out) return out;
  Delta& delta = out->update();
  remove_records(key, history.records, delta);
  remove_records(key, history.marks, delta);
  const Mark mark{history.up_to, lost.started, item};
  if (!canary("restore_leaves_no_mark"))
    delta.parts.push_back(journal_part(request.dot, record_of_mark(mark, request.dot, history.sum)));
  sort_parts(delta.parts);
  out->count = 1;
  if (replica.type(request.key) == Type::none) out->until_ms = request.conflict.until_ms;
  return out;
}

Error conflict_gone() { return {Errc::not_found, "this conflict is gone"}; }

}  // namespace atolldb::crdt
