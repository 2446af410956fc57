// Dumps and put-backs of a set's members (crdt/replica/piece_type.h).
#include "crdt/replica/piece_type.h"
#include "crdt/types/sets/sets.h"

namespace atolldb::crdt::sets {

namespace {

class SetPieces final : public PieceType {
 public:
  Status check(const PieceItem& item) const override {
    if (!item.values.empty()) return {Errc::invalid, "a member of a set takes no value"};
    return check_items("an element", {item.name});
  }

  RowName row_of(BytesView item_name) const override { return element_row(item_name); }

  ItemContent content_of(Row&& row, KeyView) const override {
    return {.item = {.name = std::move(row.subject)}};
  }

  size_t add_missing(const KeyState& key, WantedItem& wanted, std::vector<Part>& parts) const override {
    const Row row = held(key, wanted.row);
    if (!row.live.empty()) return 0;
    Part& part = parts.emplace_back(key.seen_item(wanted.row, row));
    part.live = std::move(wanted.values);
    part.subject = std::move(wanted.name);
    return 1;
  }
};

constexpr SetPieces kSetPieces;

}  // namespace

constinit const PieceType& kPieces = kSetPieces;

}  // namespace atolldb::crdt::sets
