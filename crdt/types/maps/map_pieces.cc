// Dumps and put-backs of a map's fields (crdt/replica/piece_type.h).
#include "crdt/types/maps/field.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/registers/register_pieces.h"

namespace atolldb::crdt::maps {

namespace {

class MapPieces final : public PieceType {
 public:
  Status check(const PieceItem& item) const override {
    if (Status checked = check_items("a field's name", {item.name}); !checked) return checked;
    return check_register(item);
  }

  RowName row_of(BytesView item_name) const override { return field_row(item_name); }

  ItemContent content_of(Row&& row, KeyView key) const override {
    return register_content(std::move(row), key, false);
  }

  size_t add_missing(const KeyState& key, WantedItem& wanted, std::vector<Part>& parts) const override {
    const Row row = held(key, wanted.row);
    const MissingValues missing = missing_values(row, wanted);
    if (missing.count == 0) return 0;
    // The parts of absent fields share the update's context, which remove_siblings() would copy into each.
    Part& part = parts.emplace_back(row.live.empty() ? key.seen_item(wanted.row, row)
                                                     : remove_siblings(key, wanted.row, row));
    add_beside_siblings(row, std::move(wanted.values[missing.first]), part);
    part.subject = std::move(wanted.name);
    part.baselines = row.baselines;  // rule 5
    for (const Live& l : row.live)
      if (const auto named = l.is_total() ? named_baseline(l, wanted.totals) : std::nullopt)
        join_baseline(part.baselines, l.dot.actor, *named);
    return missing.count;
  }
};

constexpr MapPieces kMapPieces;

}  // namespace

constinit const PieceType& kPieces = kMapPieces;

}  // namespace atolldb::crdt::maps
