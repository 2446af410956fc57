#include "crdt/rows/units_codec.h"

#include <algorithm>

#include "crdt/encoding/codec.h"
#include "crdt/encoding/sizes.h"
#include "crdt/rows/row_codec.h"
#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

namespace {

// In version 2 each key says its database. Units with keys of database 0 alone are written in version 1.
// Version 3 is version 2 with rows that stand. Version 4 adds the fences of the partition.
constexpr uint64_t kUnitsVersionPlain = 1, kUnitsVersionDatabases = 2, kUnitsVersionStanding = 3,
                   kUnitsVersion = 4;
constexpr size_t kUnitsFields = 3;  // version, clock, keys

void write_rows(Writer& writer, const std::vector<EncodedRow>& rows) {
  writer.array(3 * rows.size());
  for (const EncodedRow& row : rows) {
    writer.uint(static_cast<uint64_t>(row.name.tag));
    writer.bin({row.name.id.data(), row.name.id.size()});
    if (row.standing.empty()) {
      writer.bin(row.bytes);
      continue;
    }
    writer.array(row.standing.size());
    for (const Dot& dot : row.standing) write(writer, dot);
  }
}

bool any_stands(const std::vector<EncodedKey>& keys) {
  const auto stands = [](const EncodedRow& row) { return !row.standing.empty(); };
  return std::ranges::any_of(keys, [&](const EncodedKey& key) {
    return std::ranges::any_of(key.rows, stands) || std::ranges::any_of(key.elements, stands);
  });
}

Row read_standing(Reader& reader) {
  Row row;
  const size_t dots = reader.array();
  if (dots == 0) reader.fail("a row that stands has live dots");
  for (size_t i = 0; i < dots && reader.ok(); ++i)
    append_in_order(reader, row.live, {.dot = read_dot(reader), .standing = true});
  return row;
}

bool is_name(const RowName& name) {
  return is_row_tag(static_cast<uint64_t>(name.tag)) && row_type(name.tag).is_valid(name);
}

// The first row that cannot be read decides the error; `failed` is set then.
Status read_rows(Reader& reader, bool elements, bool may_stand, std::vector<NamedRow>& out) {
  const size_t fields = reader.array();
  if (fields % 3 != 0) reader.fail("a row of a unit has three fields");
  for (size_t i = 0; i < fields && reader.ok(); i += 3) {
    NamedRow item;
    item.name.tag = RowTag{static_cast<uint8_t>(reader.uint(static_cast<uint64_t>(kLastRowTag)))};
    const BytesView id = reader.bin();
    if (id.size() != sizeof(RowId)) reader.fail("a row's id has 16 bytes");
    if (!reader.ok()) break;
    std::copy(id.begin(), id.end(), item.name.id.begin());
    if (is_item(item.name.tag) != elements || !is_name(item.name)) reader.fail("a row out of place");
    if (!out.empty() && item.name <= out.back().name) reader.fail("rows out of order");
    if (!reader.ok()) break;
    if (may_stand && reader.is_array()) {
      item.row = read_standing(reader);
      out.push_back(std::move(item));
      continue;
    }
    const BytesView bytes = reader.bin();
    if (!reader.ok()) break;
    Result<Row> row = decode_row(item.name, bytes);
    if (!row) return row.error();
    item.row = std::move(row).value();
    out.push_back(std::move(item));
  }
  return ok();
}

}  // namespace

Bytes encode_units(const DotSet& clock, const std::vector<EncodedKey>& keys, const PartitionFences& fences) {
  const bool stands = !fences.empty() || any_stands(keys);
  const bool plain =
      !stands && std::ranges::all_of(keys, [](const EncodedKey& one) { return one.key.database() == 0; });
  Bytes out;
  Writer writer(out);
  const uint64_t unfenced = stands  ? kUnitsVersionStanding
                            : plain ? kUnitsVersionPlain
                                    : kUnitsVersionDatabases;
  writer.array(kUnitsFields + (fences.empty() ? 0 : 1));
  writer.uint(fences.empty() ? unfenced : kUnitsVersion);
  write(writer, clock);
  writer.array((plain ? 3 : 4) * keys.size());
  for (const EncodedKey& key : keys) {
    writer.bin(key.key.bytes());
    if (!plain) writer.uint(key.key.database());
    write_rows(writer, key.rows);
    write_rows(writer, key.elements);
  }
  if (!fences.empty()) fences.write(writer);
  return out;
}

DotSet clock_of_units(BytesView bytes) {
  Reader reader(bytes);
  reader.array();
  reader.uint();
  return read_dot_set(reader);
}

Result<Units> decode_units(BytesView bytes) {
  Reader reader(bytes);
  const size_t fields = reader.array();
  const uint64_t version = reader.uint();
  if (reader.ok() && (version == 0 || version > kUnitsVersion))
    return {Errc::version, "units: version " + std::to_string(version) + ", expected 1 to 4"};
  if (fields != kUnitsFields + (version == kUnitsVersion ? 1 : 0))
    reader.fail("units have 3 fields, or 4 in version 4");
  Units out;
  out.clock = read_dot_set(reader);
  const size_t keys = reader.array();
  const size_t fields_each = version == kUnitsVersionPlain ? 3 : 4;
  if (keys % fields_each != 0) reader.fail("a key of a chunk has another number of fields");
  const bool may_stand = version >= kUnitsVersionStanding;
  for (size_t i = 0; i < keys && reader.ok(); i += fields_each) {
    KeyUnits& key = out.keys.emplace_back();
    key.key = Key(reader.bin(kKeyBytesMax));
    if (version != kUnitsVersionPlain) key.key.move_to(static_cast<uint8_t>(reader.uint(kDatabases - 1)));
    if (Status read = read_rows(reader, false, may_stand, key.rows); !read) return read.error();
    if (Status read = read_rows(reader, true, may_stand, key.elements); !read) return read.error();
  }
  if (version == kUnitsVersion) out.fences = PartitionFences::read(reader);
  if (!reader.done()) return reader.error("units");
  return out;
}

}  // namespace atolldb::crdt
