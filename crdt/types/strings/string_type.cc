// Implements for strings the interface that every data type provides (crdt/replica/data_type.h).
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/deltas/delta_codec.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/replica.h"
#include "crdt/types/registers/register_codec.h"
#include "crdt/types/registers/register_conflicts.h"
#include "crdt/types/strings/strings.h"

namespace atolldb::crdt::strings {

namespace {

// Visits the string's siblings, and then the running totals of its increments.
template <typename Visit>
void for_each_live(const KeyState& key, const Visit& visit) {
  for (const Live& l : key.string().live) visit(l);
  for (const HeldRow& total : key.totals())
    for (const Live& l : total.row.live) visit(l);
}

// A row cannot hold a value and a timer (the record of an EXPIRE or PERSIST) under one dot. The value that a
// script or transaction has written therefore takes over the timer's expiry time and role (Live::timed). If
// some nodes cannot read that flag, the running total of the same update gets the expiry time, too. Older
// timers that the dropped timer has replaced are kept, because they name values that have not arrived yet.
void give_timer_to_value(const DraftWrites& writes, Part& string, Part* total) {
  const auto value = std::ranges::find_if(string.live, [&](const Live& l) { return writes.contains(l.dot); });
  if (value == string.live.end() || string.timers.empty()) return;
  Timer timer = std::move(string.timers.front());
  std::erase_if(timer.names, [&](const Dot& named) {
    return value->builds_on(named) && writes.stored.clock().contains(named);
  });
  if (timer.until_ms == kNever) value->basis.clear();
  string.timers.clear();
  value->until_ms = timer.until_ms;
  value->timed = writes.sharing == DotSharing::within_rows;
  if (total != nullptr && !value->timed)
    for (Live& l : total->live) l.until_ms = timer.until_ms;
  if (timer.names.size() == 1) return;
  for (const Timer& before : writes.stored.stored(string_row()).timers)
    if (std::ranges::find_first_of(before.names, timer.names) != before.names.end())
      let_stand(string, before.dot);
}

class StringType final : public ValueType {
 public:
  constexpr StringType() : ValueType({.part_fields = 4, .record_fields = 4}) {}

  // -- Encoding

  bool is_valid(const RowName& name) const override { return name.id == RowId{}; }

  void write_live(Writer& writer, const Row& row) const override { write_siblings(writer, row.live); }
  void read_live(Reader& reader, const RowName&, Row& row) const override {
    row.live = read_siblings(reader, false);
  }

  void write_part(Writer& writer, const Part& part) const override {
    write_context(writer, part);
    write_siblings(writer, part.live);
  }
  void read_part(Reader& reader, size_t contexts, Part& part) const override {
    read_context(reader, contexts, part);
    part.live = read_siblings(reader, true);
  }

  void write_record(Writer& writer, const JournalRecord& record) const override {
    write_register_record(writer, record);
  }
  void read_record(Reader& reader, JournalRecord& record) const override {
    read_register_record(reader, record);
  }

  // -- Writing

  Part remove_row(const KeyState& key, const RowName& name, const Row& row, const Dot& dot,
                  std::vector<Part>& journal) const override {
    Part part = key.seen_part(name, row);
    if (row.live.size() < 2) return part;
    const Register shown = register_of(row);
    if (has_heads(key) && in_conflict(key)) {
      const KeyState expanded = with_expanded_heads(key, 0);
      remove_row(expanded, name, expanded.string(), dot, journal);
      return part;
    }
    for (const Live& l : row.live) {
      if (is_shown(shown, l)) continue;
      if (canary("siblings_left")) let_stand(part, l.dot);
      if (!canary("journal_dropped")) journal.push_back(journal_part(dot, record_of(l, key)));
    }
    return part;
  }

  void share_dot(const DraftWrites& writes, Part& part, std::vector<Part>& parts) const override {
    const auto own_total = std::ranges::find_if(parts, [&](const Part& other) {
      return other.name.tag == RowTag::total && actor_of(other.name) == writes.first.actor;
    });
    Part* total = own_total == parts.end() ? nullptr : &*own_total;
    give_timer_to_value(writes, part, total);
    if (total != nullptr) fold_total(writes, part.live, total->live, writes.sharing != DotSharing::none);
  }

  void journal_superseded(const Part& part, std::vector<Part>& journal) const override {
    for (const Live& l : part.live)
      if (!l.standing && !l.is_head()) journal.push_back(journal_part(l.dot, record_of(l, part.live)));
  }

  // -- Reading

  // A counter that consists only of increments expires when the last of its running totals expires.
  uint64_t deadline(const KeyState& key) const override {
    if (const Register shown = register_of(key); shown.winner != nullptr) return shown.winner->until_ms;
    uint64_t latest = 0;
    for_each_live(key, [&](const Live& l) { latest = std::max(latest, l.until_ms); });
    return latest;
  }

  void inspect(Row&& row, size_t, Inspection& out) const override {
    for (Live& l : row.live) out.siblings.push_back({l.dot, l.hlc, std::move(l.value), l.until_ms});
    sort_winner_first(out.siblings);
  }

  // -- Conflicts

  bool in_conflict(const KeyState& key) const override {
    const Register shown = register_of(key);
    bool hides_any = false;
    if (shown.hidden() > 0)
      for_each_live(key, [&](const Live& l) { hides_any = hides_any || !is_shown(shown, l); });
    return hides_any;
  }

  std::vector<Conflict> list_conflicts(const KeyState& key) const override {
    std::vector<Conflict> out;
    if (has_heads(key)) return in_conflict(key) ? list_conflicts(with_expanded_heads(key)) : out;
    const Register shown = register_of(key);
    for_each_live(key, [&](const Live& l) {
      if (!is_shown(shown, l)) add_open_conflict(shown, record_of(l, key), out);
    });
    return out;
  }

  JournalRecord record(const Row& row, const Live& l) const override { return record_of(l, row.live); }

  void describe_lost(JournalRecord&& record, Conflict& conflict) const override {
    describe_register_loss(std::move(record), conflict);
  }

  void describe_shown(const KeyState& key, Conflict& conflict) const override {
    if (has_heads(key)) return describe_shown(with_expanded_heads(key, 0), conflict);
    describe_winner(register_of(key), conflict);
  }

  std::vector<Part> journal_unseen(const KeyState& key, const WriteBack& request) const override {
    std::vector<Part> out;
    const Register shown = register_of(key);
    // The winner's dot does not tell whether the caller has seen the other heads of its family.
    if (const std::optional<ExtentString> string = ExtentString::shown_by(key)) {
      if (string->length() <= kValueBytesMax) return journal_unseen(with_expanded_heads(key), request);
      Delta records = key.begin_delta(request.dot);
      loss_of_whole(key, *string).journal(records, key.deadline());
      return std::move(records.parts);
    }
    if (has_seen_winner(request, shown) &&
        (shown.winner == nullptr || shown.winner->form == ValueForm::whole))
      return out;
    for_each_live(key, [&](const Live& l) {
      // The winner's record also stands for an equal value, unless that value would outlast the record.
      if (repeats_winner(shown, l) && l.until_ms <= shown.winner->until_ms) return;
      if (is_shown(shown, l)) out.push_back(journal_part(request.dot, record_of(l, key)));
    });
    return out;
  }

  Result<Mutation> write_back(Replica& replica, const WriteBack& request) const override {
    const KeyState key(replica, request.key, KeyState::to_read);
    if (key.is_other_than(Type::string)) return wrong_type();
    Result<Mutation> out = set(replica, request.key, request.conflict.value, request.dot, request.hlc);
    if (!out) return out;
    finish_write_back(key, request, journal_unseen(key, request), *out);
    out->until_ms = request.conflict.until_ms;
    return out;
  }
};

constexpr StringType kInstance;

}  // namespace

constinit const ValueType& kType = kInstance;

}  // namespace atolldb::crdt::strings
