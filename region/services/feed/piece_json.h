#pragma once
// Writes the items of pieces as JSON, without building a document first. The change feed, backups and exports
// share this form. Equal content always yields equal text.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "crdt/deltas/piece.h"

namespace atolldb::region {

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

// Appends an array, and calls `append` to write each element.
template <typename Range, typename Append>
void append_json_array(std::string& out, const Range& elements, const Append& append) {
  out += '[';
  for (const auto& element : elements) {
    if (out.back() != '[') out += ',';
    append(element);
  }
  out += ']';
}

// Adds the item's name and values to the object. Only a backup has contexts, and the positions of list items.
void put_json_item(JsonObject& object, const crdt::PieceItem& item, crdt::Piece::Kind kind, bool for_backup);

// Returns the 16 bytes that 32 hexadecimal digits stand for.
std::optional<Bytes> position_of(std::string_view digits);

}  // namespace atolldb::region
