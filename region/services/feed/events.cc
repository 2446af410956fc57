#include "region/services/feed/events.h"

#include <array>

#include "crdt/base/printable.h"
#include "region/services/feed/piece_json.h"

namespace atolldb::region {
namespace {

// These tables follow the order of Change::Kind and Piece::Kind.
constexpr std::array kEventNames{"delete", "put", "update", "changed"};
constexpr std::array kEventTypes{"none", "string", "set", "hash", "zset", "list", "stream", "pieces"};

std::string item_id_text(const crdt::RowId& id) { return hex_digits_of(id); }

void put_changed_items(JsonObject& event, const Change& change) {
  const crdt::Piece& piece = change.piece;
  std::string& out = event.open("items");
  append_json_array(out, piece.items, [&](const crdt::PieceItem& item) {
    JsonObject object(out);
    object.text("item", item_id_text(row_id_of(piece.kind, item.name)));
    put_json_item(object, item, piece.kind, false);
    object.close();
  });
  if (change.kind == Change::Kind::items)
    append_json_array(event.open("removed"), change.removed,
                      [&out](const crdt::RowId& id) { append_json_bytes(out, item_id_text(id)); });
}

void put_change(JsonObject& event, const Change& change) {
  const crdt::Piece& piece = change.piece;
  event.number("database", piece.key.database()).bytes("key", piece.key.bytes());
  if (change.kind == Change::Kind::deleted || change.kind == Change::Kind::named) return;
  event.text("type", kEventTypes.at(static_cast<size_t>(piece.kind)));
  if (piece.kind != crdt::Piece::Kind::string)
    put_changed_items(event, change);
  else if (!piece.items.empty())
    put_json_item(event, piece.items.front(), piece.kind, false);
  if (piece.until_ms != 0) event.number("expires_ms", piece.until_ms);
  if (change.continues) event.flag("more", true);
}

}  // namespace

void append_events(std::string& out, const FeedStep& step, char separator) {
  const auto append = [&](const char* name, const auto& put_details) {
    JsonObject event(out);
    put_details(event.text("event", name).number("partition", raw(step.partition)));
    event.number("time_ms", step.time_ms).close();
    out += separator;
  };
  if (!step.reset.empty()) append("reset", [&step](JsonObject& event) { event.text("cause", step.reset); });
  for (const Change& change : step.changes)
    append(kEventNames.at(static_cast<size_t>(change.kind)),
           [&change](JsonObject& event) { put_change(event, change); });
  if (step.complete && !step.is_idle) append("complete", [](JsonObject&) {});
}

}  // namespace atolldb::region
