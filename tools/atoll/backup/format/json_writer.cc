#include "tools/atoll/backup/format/json_writer.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "crdt/base/base64.h"
#include "crdt/base/printable.h"
#include "crdt/base/score.h"
#include "crdt/rows/row_key.h"
#include "tools/atoll/backup/format/stream_json.h"

namespace atolldb::tools::backup {
namespace {

using crdt::Piece;

constexpr std::string_view kHexDigits = "0123456789abcdef";

constexpr std::array<bool, 256> kIsPlainAscii = [] {
  std::array<bool, 256> plain{};
  for (size_t c = ' '; c <= '~'; ++c) plain[c] = c != '"' && c != '\\';
  return plain;
}();

size_t plain_length(BytesView bytes) {
  const char* const end = bytes.data() + bytes.size();
  const char* at = bytes.data();
  while (at != end && kIsPlainAscii[static_cast<uint8_t>(*at)]) ++at;
  return static_cast<size_t>(at - bytes.data());
}

// Bytes with other control characters count as binary: an escape would take six bytes for each of them.
bool is_readable_text(BytesView bytes) {
  while (!bytes.empty()) {
    const size_t length = utf8_length(bytes);
    if (length == 0) return false;
    if (is_control(bytes, length) && bytes[0] != '\t' && bytes[0] != '\n' && bytes[0] != '\r') return false;
    bytes.remove_prefix(length);
  }
  return true;
}

void append_escaped(std::string& out, char c) {
  constexpr std::string_view kEscaped = "\"\\\t\n\r", kLetters = "\"\\tnr";
  if (const size_t at = kEscaped.find(c); at != std::string_view::npos)
    (out += '\\') += kLetters[at];
  else if (static_cast<uint8_t>(c) < ' ')
    (out.append("\\u00") += kHexDigits[c >> 4]) += kHexDigits[c & 15];
  else
    out += c;
}

void append_text(std::string& out, std::string_view text) {
  out += '"';
  for (;;) {
    const size_t plain = plain_length(text);
    out.append(text.substr(0, plain));
    if (plain == text.size()) break;
    append_escaped(out, text[plain]);
    text.remove_prefix(plain + 1);
  }
  out += '"';
}

void append_number(std::string& out, uint64_t number) {
  std::array<char, 20> digits{};
  out.append(digits.data(), std::to_chars(digits.begin(), digits.end(), number).ptr);
}

void append_hash(std::string& out, uint64_t hash) {
  std::array<char, 18> text{};
  text.front() = text.back() = '"';
  for (size_t i = 16; i > 0; --i, hash >>= 4) text[i] = kHexDigits[hash & 15];
  out.append(text.data(), text.size());
}

template <typename Iterator, typename Append>
void append_array(std::string& out, Iterator begin, Iterator end, const Append& append) {
  out += '[';
  for (Iterator at = begin; at != end; ++at) {
    if (at != begin) out += ',';
    append(*at);
  }
  out += ']';
}

// JSON has no infinities, and a number would not keep the spelling of every score.
void put_score(JsonObject& object, BytesView text) {
  const std::optional<double> score = parse_score(text);
  if (score && std::isfinite(*score) && score_text(*score) == text)
    object.open("score").append(text);
  else
    object.bytes("score", text);
}

// A record of the conflict journal names its item in hexadecimal digits already.
void put_position(JsonObject& object, BytesView name) {
  object.bytes("position", name.size() == sizeof(crdt::RowId) ? hex_digits_of(name) : Bytes(name));
}

// A timestamp is a string, because tools such as jq round numbers of more than 53 bits.
void put_value(JsonObject& object, const crdt::PieceValue& value, Piece::Kind kind) {
  if (kind == Piece::Kind::zset)
    put_score(object, value.value);
  else
    object.bytes("value", value.value);
  if (value.stamp == 0) return;
  std::string& out = object.open("stamp") += '"';
  append_number(out, value.stamp);
  out += '"';
}

void put_values(JsonObject& object, const crdt::PieceItem& item, Piece::Kind kind, LineForm form) {
  if (item.values.empty()) return;
  put_value(object, item.values.front(), kind);
  if (form == LineForm::backup && !item.context.empty()) object.text("context", base64(item.context));
  if (item.values.size() == 1) return;
  std::string& out = object.open("siblings");
  append_array(out, item.values.begin() + 1, item.values.end(), [&](const crdt::PieceValue& value) {
    JsonObject sibling(out);
    put_value(sibling, value, kind);
    if (value.until_ms != 0) sibling.number("expires_ms", value.until_ms);
    sibling.close();
  });
}

void put_item(JsonObject& object, const crdt::PieceItem& item, Piece::Kind kind, LineForm form) {
  if (kind != Piece::Kind::list)
    object.bytes(kind == Piece::Kind::map ? "field" : "member", item.name);
  else if (form == LineForm::backup && !item.name.empty())
    put_position(object, item.name);
  put_values(object, item, kind, form);
  if (item.until_ms != 0) object.number("expires_ms", item.until_ms);
}

const char* content_name(Piece::Kind kind) {
  if (kind == Piece::Kind::set) return "members";
  if (kind == Piece::Kind::map) return "fields";
  if (kind == Piece::Kind::stream) return "stream";
  return kind == Piece::Kind::zset ? "scores" : "items";
}

void put_content(JsonObject& object, const Piece& piece, LineForm form) {
  if (piece.items.empty()) return;
  if (piece.kind == Piece::Kind::string) return put_values(object, piece.items.front(), piece.kind, form);
  std::string& out = object.open(content_name(piece.kind));
  append_array(out, piece.items.begin(), piece.items.end(), [&](const crdt::PieceItem& item) {
    if (piece.kind == Piece::Kind::set) return append_json_bytes(out, item.name);
    JsonObject one(out);
    piece.kind == Piece::Kind::stream ? put_stream_record(one, item) : put_item(one, item, piece.kind, form);
    one.close();
  });
}

}  // namespace

void append_json_bytes(std::string& out, BytesView bytes) {
  const size_t plain = plain_length(bytes);
  if (plain == bytes.size())
    (out += '"').append(bytes) += '"';
  else if (is_readable_text(bytes.substr(plain)))
    append_text(out, bytes);
  else
    out.append(R"({"base64":")").append(base64(bytes)).append("\"}");
}

std::string& JsonObject::open(std::string_view name) {
  if (!empty_) out_ += ',';
  empty_ = false;
  return (out_ += '"').append(name).append("\":", 2);
}

JsonObject& JsonObject::number(std::string_view name, uint64_t value) {
  append_number(open(name), value);
  return *this;
}

JsonObject& JsonObject::flag(std::string_view name, bool value) {
  open(name) += value ? "true" : "false";
  return *this;
}

JsonObject& JsonObject::null(std::string_view name) {
  open(name) += "null";
  return *this;
}

JsonObject& JsonObject::text(std::string_view name, std::string_view value) {
  append_text(open(name), value);
  return *this;
}

JsonObject& JsonObject::bytes(std::string_view name, BytesView value) {
  append_json_bytes(open(name), value);
  return *this;
}

void append_line(std::string& out, const Line& line, LineForm form) {
  const Piece& piece = line.piece;
  JsonObject object(out);
  if (form == LineForm::backup) append_hash(object.open("hash"), piece.hash);
  object.bytes("key", piece.key.bytes());
  if (piece.key.database() != 0) object.number("database", piece.key.database());
  if (line.deleted) object.flag("deleted", true);
  if (!line.is_shown()) object.text("state", piece.state == Piece::State::hidden ? "hidden" : "lost");
  put_content(object, piece, form);
  if (piece.until_ms != 0) object.number("expires_ms", piece.until_ms);
  if (line.more) object.flag("more", true);
  object.close();
}

}  // namespace atolldb::tools::backup
