#pragma once
// Writes the lines of backups and exports. Equal content always yields equal text, because an increment
// finds the changed keys by comparing lines.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "region/services/feed/piece_json.h"
#include "tools/atoll/transfer/files/line.h"

namespace atolldb::tools::backup {

using region::append_json_bytes;
using region::JsonObject;

// An export leaves out the hash, the contexts and the positions of a list's items, which only mean something
// in the cluster that made them. It also leaves out the names of format 4.
enum class LineForm : uint8_t { backup, exported };

// Appends the line without a line feed.
void append_line(std::string& out, const Line& line, LineForm form);

// Adds a member that is an object of numbers, unless there are none.
inline void add_numbers(JsonObject& object, std::string_view name,
                        const std::map<std::string, uint64_t>& numbers) {
  if (numbers.empty()) return;
  JsonObject inner(object.open(name));
  for (const auto& [key, number] : numbers) inner.number(key, number);
  inner.close();
}

}  // namespace atolldb::tools::backup
