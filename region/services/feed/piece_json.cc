#include "region/services/feed/piece_json.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <span>

#include "crdt/base/base64.h"
#include "crdt/base/json_string.h"
#include "crdt/base/printable.h"
#include "crdt/base/score.h"
#include "crdt/deltas/extent_items.h"
#include "crdt/rows/row_key.h"
#include "crdt/types/streams/stream_items.h"

namespace atolldb::region {
namespace {

namespace streams = crdt::streams;
using crdt::Piece;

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

void append_number(std::string& out, uint64_t number) {
  std::array<char, 20> digits{};
  out.append(digits.data(), std::to_chars(digits.begin(), digits.end(), number).ptr);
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

void put_values(JsonObject& object, const crdt::PieceItem& item, Piece::Kind kind, bool for_backup) {
  if (item.values.empty()) return;
  put_value(object, item.values.front(), kind);
  if (for_backup && !item.context.empty()) object.text("context", base64(item.context));
  if (item.values.size() == 1) return;
  std::string& out = object.open("siblings");
  append_json_array(out, std::span(item.values).subspan(1), [&](const crdt::PieceValue& value) {
    JsonObject sibling(out);
    put_value(sibling, value, kind);
    if (value.until_ms != 0) sibling.number("expires_ms", value.until_ms);
    sibling.close();
  });
}

void put_record(JsonObject& object, const streams::Entry& entry) {
  std::string& out = object.text("id", text_of(entry.id)).number("lane", entry.lane).open("fields") += '[';
  for (const BytesView field : streams::unpack_fields(entry.fields)) {
    if (out.back() != '[') out += ',';
    append_json_bytes(out, field);
  }
  out += ']';
}

void put_record(JsonObject& object, const streams::Top& top) {
  object.text("last_id", text_of(top.last)).number("lane", top.lane);
  object.text("max_deleted_id", text_of(top.max_deleted)).number("entries_added", top.added);
}

void put_record(JsonObject& object, const streams::Group& group) {
  object.bytes("group", group.name).number("group_number", streams::group_number(group.name));
  object.text("last_delivered_id", text_of(group.last)).text("start_id", text_of(group.start));
  if (group.entries_read) object.number("entries_read", *group.entries_read);
  std::string& out = object.open("cursors") += '[';
  for (const auto& [lane, cursor] : group.cursors) {
    if (out.back() != '[') out += ',';
    JsonObject(out)
        .number("lane", lane)
        .text("from", text_of(cursor.from))
        .text("to", text_of(cursor.to))
        .close();
  }
  out += ']';
}

void put_record(JsonObject& object, const streams::Consumer& consumer) {
  object.bytes("consumer", consumer.name).number("group_number", consumer.group);
  object.number("seen_ms", consumer.seen_ms);
}

void put_record(JsonObject& object, const streams::Pending& pending) {
  object.text("pending", text_of(pending.id)).number("group_number", pending.group);
  object.bytes("consumer", pending.consumer).number("delivered_ms", pending.delivered_ms);
  object.number("deliveries", pending.deliveries);
}

// An extent is written without the zeros at its ends.
void put_extent_record(JsonObject& object, const crdt::PieceItem& item) {
  if (crdt::is_length_item(item)) {
    object.number("length", crdt::length_in(item));
    if (const uint64_t stamp = item.values.front().stamp; stamp != 0)
      object.text("stamp", std::to_string(stamp));
    return;
  }
  const crdt::BitPlane plane = crdt::plane_in(item);
  const BytesView bytes = plane.bytes().substr(0, plane.bytes().find_last_not_of('\0') + 1);
  const size_t first = std::min(bytes.size(), bytes.find_first_not_of('\0'));
  object.number("offset", crdt::offset_of_slot(crdt::slot_of_item(item)) + first)
      .bytes("value", bytes.substr(first));
}

// A record of the conflict journal names its entry in hexadecimal digits.
void put_stream_record(JsonObject& object, const crdt::PieceItem& item) {
  const crdt::PieceValue& value = item.values.front();
  const auto decoded = streams::decode_item(position_of(item.name).value_or(item.name), value.value);
  if (decoded)
    std::visit([&object](const auto& record) { put_record(object, record); }, *decoded);
  else  // Every reader refuses this record.
    object.bytes("unknown", item.name).bytes("value", value.value);
  if (value.stamp != 0) object.text("stamp", std::to_string(value.stamp));
}

}  // namespace

void append_json_bytes(std::string& out, BytesView bytes) {
  const size_t plain = plain_json_length(bytes);
  if (plain == bytes.size())
    (out += '"').append(bytes) += '"';
  else if (is_readable_text(bytes.substr(plain)))
    append_json_string(out, bytes);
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
  append_json_string(open(name), value);
  return *this;
}

JsonObject& JsonObject::bytes(std::string_view name, BytesView value) {
  append_json_bytes(open(name), value);
  return *this;
}

void put_json_item(JsonObject& object, const crdt::PieceItem& item, Piece::Kind kind, bool for_backup) {
  if (kind == Piece::Kind::string) return put_values(object, item, kind, for_backup);
  if (kind == Piece::Kind::extents) return put_extent_record(object, item);
  if (kind == Piece::Kind::stream) return put_stream_record(object, item);
  if (kind != Piece::Kind::list)
    object.bytes(kind == Piece::Kind::map ? "field" : "member", item.name);
  else if (for_backup && !item.name.empty())
    put_position(object, item.name);
  put_values(object, item, kind, for_backup);
  if (item.until_ms != 0) object.number("expires_ms", item.until_ms);
}

std::optional<Bytes> position_of(std::string_view digits) {
  if (digits.size() != 2 * sizeof(crdt::RowId)) return std::nullopt;
  Bytes out;
  for (; !digits.empty(); digits.remove_prefix(2)) {
    uint8_t byte = 0;
    if (std::from_chars(digits.data(), digits.data() + 2, byte, 16).ptr != digits.data() + 2)
      return std::nullopt;
    out += static_cast<char>(byte);
  }
  return out;
}

}  // namespace atolldb::region
