#include "crdt/types/registers/placed_items.h"

#include <charconv>

#include "crdt/base/printable.h"
#include "crdt/deltas/delta_codec.h"
#include "crdt/rows/row_codec.h"
#include "crdt/types/registers/register_codec.h"
#include "crdt/types/registers/register_conflicts.h"

namespace atolldb::crdt {

std::optional<RowName> placed_row_of(RowTag tag, BytesView field) {
  RowName name{tag, {}};
  if (field.size() != 2 * name.id.size()) return std::nullopt;
  for (size_t i = 0; i < name.id.size(); ++i) {
    uint8_t byte = 0;
    std::from_chars(field.data() + 2 * i, field.data() + 2 * i + 2, byte, 16);
    name.id[i] = static_cast<char>(byte);
  }
  return hex_digits_of(subject_of(name)) == field ? std::optional(name) : std::nullopt;
}

std::optional<Winner> winner_in(BytesView row) {
  Reader reader(row);
  skip_to_live(reader);
  std::optional<Winner> winner;
  for (size_t i = 0, fields = reader.array(); i < fields; i += 3) {
    const Dot dot = read_dot(reader);
    const Hlc hlc{reader.uint()};
    const BytesView value = reader.bin();
    // The dots ascend, so the last of equal timestamps wins.
    if (!winner || hlc >= winner->hlc) winner = {value, hlc, dot};
  }
  ensure(reader.ok(), "the store hands out rows as they were put");
  return winner;
}

void PlacedItems::write_live(Writer& writer, const Row& row) const { write_siblings(writer, row.live); }
void PlacedItems::read_live(Reader& reader, const RowName& name, Row& row) const {
  row.live = read_siblings(reader, false);
  if (!row.live.empty()) row.subject = subject_of(name);
}

bool PlacedItems::is_plain(BytesView row) const {
  if (is_dated(row)) return false;
  Reader reader(row);
  skip_to_live(reader);
  if (reader.array() != 3) return false;  // the dot, HLC and value of one sibling
  for (int i = 0; i < 3; ++i) reader.skip();
  return reader.rest() == "\xc0\x90";  // no baselines, and no context
}

void PlacedItems::write_part(Writer& writer, const Part& part) const {
  write_id(writer, part.name);
  write_context(writer, part);
  write_siblings(writer, part.live);
}
void PlacedItems::read_part(Reader& reader, size_t contexts, Part& part) const {
  read_id(reader, part.name);
  read_context(reader, contexts, part);
  part.live = read_siblings(reader, true);
  if (!part.live.empty()) part.subject = subject_of(part.name);
}

void PlacedItems::write_record(Writer& writer, const JournalRecord& record) const {
  writer.bin(record.field ? BytesView(*record.field) : BytesView());
  write_register_record(writer, record);
}
void PlacedItems::read_record(Reader& reader, JournalRecord& record) const {
  if (!placed_row_of(tag_, record.field.emplace(reader.bin(kElementBytesMax)))) reader.fail(kUnknownRecord);
  record.type = RowTag::string;
  read_register_record(reader, record);
}

void PlacedItems::describe_lost(JournalRecord&& record, Conflict& conflict) const {
  describe_register_loss(std::move(record), conflict);
}

void PlacedItems::describe_shown(const KeyState& key, Conflict& conflict) const {
  if (const std::optional<Row> row = key.get(row_of(conflict))) describe_winner(register_of(*row), conflict);
}

JournalRecord PlacedItems::record(const Row& row, const Live& l) const {
  JournalRecord out = record_of(l, std::vector<Live>());
  out.row = tag_;
  out.field = hex_digits_of(row.subject);
  return out;
}

RowName PlacedItems::row_of(const Conflict& conflict) const {
  const std::optional<RowName> name = placed_row_of(tag_, conflict.field.value_or(Bytes()));
  ensure(name.has_value(), "a conflict inside a collection names its item");
  return *name;
}

}  // namespace atolldb::crdt
