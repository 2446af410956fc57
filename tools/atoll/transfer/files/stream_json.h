#pragma once
// Parses the JSON form of a stream's items: one *record* for each entry, top, group, consumer and pending
// entry (docs/internals/formats/backup.md).

#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/transfer/files/json_writer.h"

namespace atolldb::tools::backup {

using region::position_of;

// A value within a record. A number is kept as its text.
struct JsonNode {
  enum class Type : uint8_t { text, array, object, null, flag };
  Type type = Type::null;
  std::string name = {}, text = {};  // Only the members of an object have names.
  std::vector<JsonNode> children = {};
};

// Errc::invalid.
Result<crdt::PieceItem> parse_stream_record(JsonNode&& record);
// The length and the extents of a large string are records, too.
Result<crdt::PieceItem> parse_extent_record(JsonNode&& record);

}  // namespace atolldb::tools::backup
