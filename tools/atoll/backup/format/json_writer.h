#pragma once
// Writes JSON without building a document first. Equal content always yields equal text, because an increment
// finds the changed keys by comparing lines.

#include <cstdint>
#include <string>
#include <string_view>

#include "tools/atoll/backup/format/line.h"

namespace atolldb::tools::backup {

// Appends one object to a string. The object is complete once close() has been called.
class JsonObject {
 public:
  explicit JsonObject(std::string& out) : out_(out) { out_ += '{'; }

  JsonObject& number(std::string_view name, uint64_t value);
  JsonObject& flag(std::string_view name, bool value);
  JsonObject& null(std::string_view name);
  // Writes a string. Requires: `value` is UTF-8.
  JsonObject& text(std::string_view name, std::string_view value);
  // Writes a string if the bytes are text, and {"base64":"..."} otherwise.
  JsonObject& bytes(std::string_view name, BytesView value);
  // Writes the name, and returns the string to which the caller must append the value.
  std::string& open(std::string_view name);
  void close() { out_ += '}'; }

 private:
  std::string& out_;
  bool empty_ = true;
};

// Appends what JsonObject::bytes() writes as the value.
void append_json_bytes(std::string& out, BytesView bytes);

// An export leaves out the hash, the contexts and the positions of a list's items, which only mean something
// in the cluster that made them.
enum class LineForm : uint8_t { backup, exported };

// Appends the line without a line feed.
void append_line(std::string& out, const Line& line, LineForm form);

}  // namespace atolldb::tools::backup
