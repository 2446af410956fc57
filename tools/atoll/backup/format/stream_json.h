#pragma once
// The JSON form of a stream's items: one *record* for each entry, top, group, consumer and pending entry
// (docs/internals/formats/backup.md).

#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/backup/format/json_writer.h"

namespace atolldb::tools::backup {

// Returns the 16 bytes that 32 hexadecimal digits stand for.
std::optional<Bytes> position_of(std::string_view digits);

void put_stream_record(JsonObject& object, const crdt::PieceItem& item);

// A value within a record. A number is kept as its text.
struct JsonNode {
  enum class Type : uint8_t { text, array, object, null, flag };
  Type type = Type::null;
  std::string name = {}, text = {};  // Only the members of an object have names.
  std::vector<JsonNode> children = {};
};

// Errc::invalid.
Result<crdt::PieceItem> parse_stream_record(JsonNode&& record);

}  // namespace atolldb::tools::backup
