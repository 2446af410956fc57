// Dumps and put-backs of a map's fields (crdt/replica/piece_type.h).
#include <algorithm>

#include "crdt/types/maps/field.h"
#include "crdt/types/maps/map_type.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/registers/register_pieces.h"

namespace atolldb::crdt::maps {

namespace {

class HashPieces final : public MapPieces {
 public:
  constexpr HashPieces() : MapPieces(RowTag::field) {}
};

constexpr HashPieces kMapPieces;

// Returns whether the row has only scores of ZADD GT or LT, and would show another score together with the
// saved score (rule 9).
bool beats_bounds(const Live& saved, const Row& held) {
  if (held.live.empty() || std::ranges::count(held.live, ScoreBound::none, &Live::bound) > 0) return false;
  Row merged = held;
  merged.live.push_back(saved);
  return register_of(merged).winner->value != register_of(held).winner->value;
}

}  // namespace

Status MapPieces::check(const PieceItem& item) const {
  if (Status checked = check_fields({item.name}, tag_); !checked) return checked;
  for (const PieceValue& value : item.values)
    if (Status checked = map_type(tag_).check_field_value(value.value); !checked) return checked;
  return check_register(item);
}

RowName MapPieces::row_of(BytesView item_name) const { return field_row(item_name, tag_); }

ItemContent MapPieces::content_of(Row&& row, KeyView key) const {
  const uint64_t until_ms = to_piece_time(own_deadline(row));
  ItemContent content = register_content(std::move(row), key, false);
  content.item.until_ms = until_ms;
  return content;
}

SavedValues MapPieces::values_over_time(Row&& row, KeyView key) const {
  const uint64_t until_ms = to_piece_time(own_deadline(row));
  SavedValues saved = register_values(std::move(row), key);
  saved.field_ms = until_ms;
  return saved;
}

size_t MapPieces::add_missing(const KeyState& key, WantedItem& wanted, std::vector<Part>& parts) const {
  const Row row = held(key, wanted.row);
  MissingValues missing = missing_values(row, key.clock(), wanted);
  if (missing.count == 0 && beats_bounds(wanted.values.front(), row)) missing = {.count = 1};
  if (missing.count == 0) return 0;
  // The parts of absent fields share the update's context, which remove_siblings() would copy into each.
  Part& part = parts.emplace_back(row.live.empty() ? key.seen_item(wanted.row, row)
                                                   : remove_siblings(key, wanted.row, row));
  add_beside_siblings(row, wanted, missing, part);
  part.subject = std::move(wanted.name);
  part.baselines = row.baselines;  // rule 5
  for (const Live& l : row.live)
    if (const auto named = l.is_total() ? named_baseline(l, wanted.totals) : std::nullopt)
      join_baseline(part.baselines, l.dot.actor, *named);
  return missing.count;
}

constinit const PieceType& kPieces = kMapPieces;

}  // namespace atolldb::crdt::maps
