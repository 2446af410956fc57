#include "tools/atoll/transfer/files/json_writer.h"

#include <array>

#include "crdt/base/base64.h"

namespace atolldb::tools::backup {
namespace {

using crdt::Piece;

constexpr std::string_view kHexDigits = "0123456789abcdef";

void append_hash(std::string& out, uint64_t hash) {
  std::array<char, 18> text{};
  text.front() = text.back() = '"';
  for (size_t i = 16; i > 0; --i, hash >>= 4) text[i] = kHexDigits[hash & 15];
  out.append(text.data(), text.size());
}

const char* content_name(Piece::Kind kind) {
  if (kind == Piece::Kind::string) return "value";
  if (kind == Piece::Kind::set) return "members";
  if (kind == Piece::Kind::map) return "fields";
  if (kind == Piece::Kind::stream) return "stream";
  if (kind == Piece::Kind::extents) return "pieces";
  return kind == Piece::Kind::zset ? "scores" : "items";
}

void put_patch(JsonObject& object, const Patch& patch, Piece::Kind kind) {
  object.text("patch", content_name(kind)).number("read_ms", patch.read_ms);
  Bytes ids;
  for (const crdt::RowId& id : patch.removed) ids.append(id.data(), id.size());
  if (!ids.empty()) object.text("removed", base64(ids));
}

void put_content(JsonObject& object, const Piece& piece, LineForm form) {
  if (piece.items.empty()) return;
  const bool for_backup = form == LineForm::backup;
  if (piece.kind == Piece::Kind::string)
    return put_json_item(object, piece.items.front(), piece.kind, for_backup);
  std::string& out = object.open(content_name(piece.kind));
  region::append_json_array(out, piece.items, [&](const crdt::PieceItem& item) {
    if (piece.kind == Piece::Kind::set) return append_json_bytes(out, item.name);
    JsonObject one(out);
    put_json_item(one, item, piece.kind, for_backup);
    one.close();
  });
}

void put_exact_names(JsonObject& object, const Line& line) {
  std::string times;
  for (size_t i = 0; i < line.piece.items.size(); ++i)
    for (const crdt::PieceExpiry& one : line.piece.items[i].expiries)
      times += (times.empty() ? "[[" : ",[") + std::to_string(i) + ',' + std::to_string(one.key_ms) + ',' +
               std::to_string(one.field_ms) + ']';
  if (!times.empty()) object.open("expiries").append(times) += ']';
  if (line.piece.has_own_times) object.flag("own_times", true);
  if (line.piece.is_bitmap) object.flag("bitmap", true);
  if (line.piece.has_copied_sums) object.flag("copied", true);
  if (line.patch && line.is_uniform) object.flag("uniform", true);
}

}  // namespace

void append_line(std::string& out, const Line& line, LineForm form) {
  const Piece& piece = line.piece;
  JsonObject object(out);
  if (form == LineForm::backup) append_hash(object.open("hash"), piece.hash);
  object.bytes("key", piece.key.bytes());
  if (piece.key.database() != 0) object.number("database", piece.key.database());
  if (line.deleted) object.flag("deleted", true);
  if (line.patch) put_patch(object, *line.patch, piece.kind);
  if (!line.is_shown()) object.text("state", piece.state == Piece::State::hidden ? "hidden" : "lost");
  put_content(object, piece, form);
  if (piece.until_ms != 0) object.number("expires_ms", piece.until_ms);
  if (form == LineForm::backup) put_exact_names(object, line);
  if (line.more) object.flag("more", true);
  object.close();
}

}  // namespace atolldb::tools::backup
