#pragma once
// The content of keys as a backup holds it: values, their timestamps and their expiry times, without the dots
// and rows in which a replica stores them (docs/internals/backup.md). A dump yields pieces, and a put-back
// writes one. An unchanged key yields the same content on every replica.

#include <algorithm>
#include <cstdint>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/key.h"

namespace atolldb::crdt {

// The most members or fields of one piece.
inline constexpr size_t kPieceItemsMax = 1000;

// One sibling of a string or field.
struct PieceValue {
  Bytes value;
  // The hybrid logical timestamp of its write. It is 0 for a sum that includes increments, and for a value
  // that a person has written into a file.
  uint64_t stamp = 0;
  // The expiry time of a string's losing sibling; 0: never. See expiry_of() for all other values.
  uint64_t until_ms = 0;
  friend bool operator==(const PieceValue&, const PieceValue&) = default;
  void fields(auto& io) { io(value, stamp, until_ms); }
};

// The expiry times that a value has from its key and from its field; 0: never.
struct PieceExpiry {
  uint64_t key_ms = 0, field_ms = 0;
  // Returns the earlier time, or UINT64_MAX.
  uint64_t end_ms() const {
    return std::min(key_ms == 0 ? UINT64_MAX : key_ms, field_ms == 0 ? UINT64_MAX : field_ms);
  }
  friend bool operator==(const PieceExpiry&, const PieceExpiry&) = default;
  void fields(auto& io) { io(key_ms, field_ms); }
};

// A string, one member of a set, or one field of a map. A member of a sorted set is like a field whose values
// are the texts of scores (crdt/base/score.h).
// An item of a list is like a field whose name is the 16 bytes of its row id (crdt/rows/list_ids.h). These
// names sort in the order of the list, and a put-back keeps them, so that it never doubles an item.
// The items of a stream are named by their row ids, too (crdt/types/streams/stream_items.h).
struct PieceItem {
  Bytes name;  // of the member or field; empty for a string
  // First what GET or HGET returns, then the losing siblings in descending order. Empty for a member.
  std::vector<PieceValue> values;
  // Names the increments that the first value includes (context_codec.h). Empty if it includes none.
  Bytes context;
  uint64_t until_ms = 0;  // when a field of a map expires by a TTL of its own; 0: it has none
  // Only the exact form (saved_item.h) has this list, and only where the other times do not suffice. It has
  // an entry for each value, and then one for each total of the context. Every value that is a number then
  // includes the totals that last as long as the value.
  std::vector<PieceExpiry> expiries = {};
  // A member of a set counts as one value.
  size_t value_count() const { return std::max<size_t>(1, values.size()); }
  friend bool operator==(const PieceItem&, const PieceItem&) = default;
  void fields(auto& io) {
    io(name, values, context);
    io.behind(until_ms != 0 || !expiries.empty(), until_ms);
    io.behind(!expiries.empty(), expiries);
  }
};

// A string, or up to kPieceItemsMax members or fields of a collection.
struct Piece {
  // On the wire: never renumber.
  enum class Kind : uint8_t { string = 1, set = 2, map = 3, zset = 4, list = 5, stream = 6, extents = 7 };
  // On the wire: never renumber.
  enum class State : uint8_t {
    shown = 0,
    // A collection behind another type, increments behind a value that is no number, or the siblings with
    // which a string or field exceeds kSiblingsBytesMax or kSiblingsMax.
    hidden = 1,
    lost = 2,  // one record of the conflict journal
  };

  Key key;
  uint64_t hash = 0;  // of the key, in the cluster that dumped it; a put-back ignores it
  Kind kind = Kind::string;
  State state = State::shown;
  uint64_t until_ms = 0;         // when the key expires, or the lost value; 0: never
  std::vector<PieceItem> items;  // at least one, and exactly one for a string
  // The key's values do not expire together, so a put-back gives each value its saved time. All hidden pieces
  // of the exact form have this flag.
  bool has_own_times = false;
  bool is_bitmap = false;        // The string merges bit by bit (saved_bitmap.h).
  bool has_copied_sums = false;  // An item's siblings conflict even if they are equal (Live::is_copied_sum).
  bool has_flags() const { return has_own_times || is_bitmap || has_copied_sums; }
  bool is_restorable() const { return state == State::shown || (state == State::hidden && has_own_times); }
  bool is_string() const { return kind == Kind::string || kind == Kind::extents; }
  friend bool operator==(const Piece&, const Piece&) = default;
  void fields(auto& io) {
    io(key, hash, kind, state, until_ms, items);
    io.behind(has_flags(), has_own_times, is_bitmap, has_copied_sums);
  }
};

// Returns the expiry times of one of the item's values.
inline PieceExpiry expiry_of(const Piece& piece, const PieceItem& item, size_t index) {
  if (index < item.expiries.size()) return item.expiries[index];
  if (index > 0 && piece.kind == Piece::Kind::string) return {item.values[index].until_ms};
  return {piece.until_ms, item.until_ms};
}

// Returns whether the piece's values have to be written with other times than the key's TTL.
inline bool needs_own_times(const Piece& piece) {
  for (const PieceItem& item : piece.items)
    for (size_t i = 0; i < item.value_count(); ++i)
      if (expiry_of(piece, item, i).key_ms != piece.until_ms) return true;
  return piece.has_own_times;
}

// Returns whether a program before format 16 would misread the piece.
inline bool needs_exact_form(const Piece& piece) {
  return piece.has_own_times ||
         std::ranges::any_of(piece.items, [](const PieceItem& item) { return !item.expiries.empty(); });
}

inline bool has_field_ttls(const Piece& piece) {
  return std::ranges::any_of(piece.items, [](const PieceItem& item) {
    return item.until_ms != 0 ||
           std::ranges::any_of(item.expiries, [](const PieceExpiry& one) { return one.field_ms != 0; });
  });
}

// On the wire: never renumber.
enum class PutBackMode : uint8_t {
  // Writes what the key lacks. A string or field that has increments and no value stays as it is.
  missing = 0,
  // Also writes a number beneath such increments. Only a verified backup of this cluster may ask for it,
  // because its contexts tell which increments the number includes.
  beneath_increments = 1,
  // Makes the piece the key's whole content, unless it is that already.
  replace = 2,
  // For a list whose ids are those of imported_list_id(). Works like `missing`, unless the key holds another
  // list, which has items of its own under such ids or lacks the first one.
  same_list = 3,
};

// On the wire: never renumber.
enum class PutBackResult : uint8_t {
  equal = 0,    // nothing was written, because the key has the piece's content
  written = 1,  // the piece is there now, except for fields that the key had with other values
  // Something was written, and siblings are still missing, because an update holds one value of a string or
  // field. Send the piece again, with the mode `missing` in place of `replace`.
  again = 2,
  differs = 3,  // nothing was written, because the key has other content, which stays
  expired = 4,  // nothing was written, because the piece has expired
  other_list =
      5,  // nothing was written to another list or string, and no further piece of the key may be sent
};

struct PutBack {
  Piece piece;
  PutBackMode mode = PutBackMode::missing;
  // The timestamp for values without one: when the backup or the import began. Every attempt must send the
  // same time. A hidden sibling is not written behind a value that is newer than this time.
  uint64_t time_ms = 0;
  // These items describe the whole key, and are not written. Nodes before 0.6 skip them.
  // - A stream has its consumer groups here, which a backup holds only behind all entries. They tell the
  //   existing groups which entries of this piece they have delivered before.
  // - A list has one item here, whose name is a row id of the saved version, or empty if the list had none.
  // - A string in extents (extent_items.h) has the item of a SavedPortion here.
  std::vector<PieceItem> context_items = {};
  friend bool operator==(const PutBack&, const PutBack&) = default;
  // The request itself names the key, because rights and routing depend on it.
  void fields(auto& io) {
    io(mode, time_ms, piece.kind, piece.state, piece.until_ms, piece.items);
    io.behind(piece.has_flags() || !context_items.empty(), context_items);
    io.behind(piece.has_flags(), piece.has_own_times, piece.is_bitmap, piece.has_copied_sums);
  }
};

}  // namespace atolldb::crdt
