#include "crdt/replica/journal.h"

#include "crdt/replica/data_type.h"

namespace atolldb::crdt {

Part journal_part(const Dot& dot, const JournalRecord& record) {
  Part part;
  part.name = name_of(record);
  part.subject = encode(record);
  part.live.push_back({.dot = dot, .until_ms = record.until_ms});
  return part;
}

JournalRecord stored_record(const Row& row) {
  Result<JournalRecord> record = decode_journal_record(row.subject);
  ensure(record.has_value(), "a stored journal record was validated");
  return std::move(record).value();
}

void walk_journal(const KeyRows& key, const std::function<bool(JournalRecord&&, const Row&)>& visit) {
  const auto look = [&](BytesView row_key, BytesView bytes) {
    if (!holds_live(bytes)) return true;
    const RowName name = name_in(row_key);
    Row row = decode_stored(name, bytes);
    key.strip(name, row);
    return row.live.empty() || visit(stored_record(row), row);
  };
  key.walk_stored(RowTag::journal, std::cref(look));
}

bool is_loss(const JournalRecord& record, const std::vector<Live>& live) {
  return data_type(record.row).is_loss(record, live);
}

Conflict conflict_of(const JournalRecord& record) {
  return {.row = record.row,
          .field = record.field,
          .dot = record.loser,
          .hlc = record.hlc,
          .until_ms = record.until_ms};
}

Conflict lost_conflict(JournalRecord&& record, const std::vector<Live>& live) {
  Conflict out = conflict_of(record);
  out.lost = true;
  data_type(out.row).describe_lost(std::move(record), out);
  for (const Live& l : live) {
    out.by.push_back(l.dot);
    out.until_ms = l.until_ms;  // each dot has the expiry time of the value
  }
  return out;
}

void remove_records(const KeyRows& key, const std::vector<RowName>& records, Delta& delta) {
  for (const RowName& name : records) {
    const std::optional<Row> row = key.get(name);
    if (!row || row->live.empty()) continue;
    if (delta.contexts.empty()) delta.contexts.push_back(key.clock());
    delta.parts.push_back(key.seen_part(name, *row));
  }
}

// -- Declared in crdt/deltas

RowName record_row(const Conflict& conflict) {
  return row_type(conflict.row).record_name(conflict.dot, conflict.field, conflict.value);
}

std::vector<Conflict> written_down(const Delta& delta) {
  std::vector<Conflict> out;
  for (const Part& part : delta.parts) {
    if (part.name.tag != RowTag::journal || part.live.empty()) continue;
    Result<JournalRecord> record = decode_journal_record(part.subject);
    if (!record || !is_loss(*record, part.live)) continue;
    record->value.clear();
    out.push_back(lost_conflict(std::move(*record), part.live));
  }
  return out;
}

Delta superseded(const Delta& delta) {
  Delta out;
  out.key = delta.key;
  out.dots = delta.dots;
  for (const Part& part : delta.parts)
    if (type_of(part.name.tag) != Type::none) data_type(part.name.tag).journal_superseded(part, out.parts);
  sort_parts(out.parts);
  return out;
}

}  // namespace atolldb::crdt
