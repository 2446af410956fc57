#pragma once
// The interface of each client-visible type for dumps and put-backs (pieces.h). An *item* is a key's string,
// or one member or field of a collection.

#include <optional>
#include <vector>

#include "crdt/deltas/piece.h"
#include "crdt/replica/key_state.h"

namespace atolldb::crdt {

static_assert(static_cast<Type>(Piece::Kind::string) == Type::string &&
              static_cast<Type>(Piece::Kind::set) == Type::set &&
              static_cast<Type>(Piece::Kind::map) == Type::map &&
              static_cast<Type>(Piece::Kind::zset) == Type::zset &&
              static_cast<Type>(Piece::Kind::list) == Type::list &&
              static_cast<Type>(Piece::Kind::stream) == Type::stream &&
              static_cast<Type>(Piece::Kind::extents) == Type::extents);

// Pieces say 0 where rows say kNever.
constexpr uint64_t to_piece_time(uint64_t until_ms) { return until_ms == kNever ? 0 : until_ms; }
constexpr uint64_t from_piece_time(uint64_t until_ms) { return until_ms == 0 ? kNever : until_ms; }

struct ItemContent {
  PieceItem item;
  std::vector<PieceValue> hidden;  // what the item holds beyond that, and no put-back can write
};

// One value of an item's exact form (saved_item.h).
struct SavedValue {
  Bytes value;
  Hlc stamp;
  PieceExpiry expiry;
  bool is_sum = false;
  std::optional<Dot> head = {};  // If this is set, the bytes are in the extents of this head.
};
struct SavedValues {
  Bytes name;
  std::vector<SavedValue> values = {};
  Bytes context = {};
  std::vector<PieceExpiry> of_totals = {};  // These are in the order of the context.
  uint64_t field_ms = 0;                    // This is the time that HTTL reports.
};

// An item of a piece, ready to be written.
struct WantedItem {
  RowName row;
  Bytes name;
  // The unexpired values in descending order, each under the dot of the update. A member has one, which says
  // nothing but its dot.
  std::vector<Live> values;
  bool may_go_beneath = false;  // the first value may be written beneath increments
  NamedContext totals;          // that the first value includes
  // Set by PieceType::add_missing() if the first value is a number that should go beneath increments, and
  // cannot.
  bool lacks_its_number = false;
  bool siblings_have_totals = false;  // The other numbers include `totals`, too.
};

class PieceType {
 public:
  // Errc::invalid, Errc::too_large.
  virtual Status check(const PieceItem& item) const = 0;
  virtual RowName row_of(BytesView item_name) const = 0;
  // Returns everything that the key holds of the item, as one row.
  virtual Row held(const KeyState& key, const RowName& name) const {
    return key.has_item_rows() ? key.get(name).value_or(Row()) : Row();
  }
  // Requires: the row has a live dot.
  virtual ItemContent content_of(Row&& row, KeyView key) const = 0;
  // Requires: the row is from row_to_save(), and has a live dot.
  virtual SavedValues values_over_time(Row&& row, KeyView key) const;
  // Appends the parts that add the first value that the item is to get, and supersede no value. Returns how
  // many values the item is to get. The parts may refer to context 0.
  virtual size_t add_missing(const KeyState& key, WantedItem& wanted, std::vector<Part>& parts) const = 0;
  // Completes a put-back's update for readers that keep a position in the key.
  virtual void announce(Replica&, Hlc, bool /*replaces*/, const std::vector<PieceItem>& /*groups*/,
                        Delta&) const {}
  // Corrects the items of a shown piece whose content depends on other rows.
  virtual void finish_dump(const Replica&, Piece&) const {}
  // Appends the rows whose items may change with any update of the key.
  virtual void add_dependent_rows(const KeyState&, std::vector<RowName>&) const {}

 protected:
  ~PieceType() = default;
};

// Defined in crdt/types/registry.cc. Requires: `type` is not Type::none.
const PieceType& piece_type(Type type);

}  // namespace atolldb::crdt
