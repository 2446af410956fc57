#pragma once
// One line of a backup or an export (docs/internals/formats/backup.md). A line holds one piece of a key. The
// lines of a key are consecutive, and all but the last of them have `more` set.

#include <algorithm>
#include <compare>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/key.h"
#include "crdt/base/printable.h"
#include "crdt/base/result.h"
#include "crdt/deltas/piece.h"
#include "crdt/rows/row_key.h"
#include "tools/atoll/transfer/files/selection.h"

namespace atolldb::tools::backup {

// The largest piece has less than 32 MiB, and JSON escapes at most double its size.
inline constexpr size_t kLineBytesMax = 64u << 20;

// Marks a line that changes only some items of a collection. The line's piece has the collection's type and
// expiry time, and the new content of those items. A patch with a hidden piece only adds that piece.
struct Patch {
  uint64_t read_ms = 0;  // The coordinator has read the change at this time, by its own clock.
  std::vector<crdt::RowId> removed;
};

struct Line {
  crdt::Piece piece;
  bool more = false;
  bool deleted = false;             // Only increments have such lines, and their pieces have no items.
  uint64_t number = 0, offset = 0;  // The line's number and position in an imported file.
  std::optional<Patch> patch = {};  // Only lines from the change feed can be patches.
  bool is_uniform = false;  // After this patch, all items expire with the key, and a string has no siblings.

  bool is_shown() const { return piece.state == crdt::Piece::State::shown; }
  bool is_restorable() const { return piece.is_restorable(); }
};

inline bool is_past(uint64_t until_ms, uint64_t now_ms) { return until_ms != 0 && until_ms <= now_ms; }

// These return whether every value of the item or piece has expired.
inline bool has_expired(const crdt::Piece& piece, const crdt::PieceItem& item, uint64_t now_ms) {
  for (size_t i = 0; i < item.value_count(); ++i)
    if (expiry_of(piece, item, i).end_ms() > now_ms) return false;
  return true;
}
inline bool has_expired(const crdt::Piece& piece, uint64_t now_ms) {
  if (piece.items.empty()) return is_past(piece.until_ms, now_ms);
  return std::ranges::all_of(piece.items,
                             [&](const crdt::PieceItem& item) { return has_expired(piece, item, now_ms); });
}

// Returns whether the piece is a sibling that its string's line lacks. A hidden sum has no timestamp.
inline bool is_hidden_sibling(const crdt::Piece& piece) {
  return piece.state == crdt::Piece::State::hidden && piece.kind == crdt::Piece::Kind::string &&
         piece.items.size() == 1 && piece.items.front().values.size() == 1 &&
         piece.items.front().values.front().stamp != 0;
}

// Returns the size of all siblings of a string or field.
inline size_t value_bytes(const crdt::PieceItem& item) {
  size_t bytes = 0;
  for (const crdt::PieceValue& value : item.values) bytes += value.value.size();
  return bytes;
}

// An error that the visitor returns ends the walk, and is returned by it.
using LineVisitor = std::function<Status(Line&&)>;

// Counts the keys that have content, which leaves out keys that have nothing to restore.
class KeyCounter {
 public:
  // Returns whether the line is the first line with content of its key.
  bool add(const Line& line) {
    const bool is_first = line.is_restorable() && !has_content_;
    has_content_ = line.more && (has_content_ || is_first);
    keys_ += is_first ? 1 : 0;
    return is_first;
  }
  uint64_t keys() const { return keys_; }

 private:
  uint64_t keys_ = 0;
  bool has_content_ = false;
};

// The position of a key in a backup. A dump yields the keys of a cluster in this order.
struct Place {
  uint64_t hash = 0;
  Key key;

  friend bool operator==(const Place& a, const Place& b) { return a.hash == b.hash && a.key == b.key; }
  friend std::strong_ordering operator<=>(const Place& a, const Place& b) {
    if (a.hash != b.hash) return a.hash <=> b.hash;
    if (a.key.database() != b.key.database()) return a.key.database() <=> b.key.database();
    if (a.key.size() != b.key.size()) return a.key.size() <=> b.key.size();
    if (is_long(a.key) && a.key != b.key)
      return crdt::fingerprint_of(a.hash, a.key) <=> crdt::fingerprint_of(b.hash, b.key);
    return a.key.bytes() <=> b.key.bytes();
  }
};

// Names a key in a message.
inline std::string key_text(KeyView key) {
  return "\"" + printable_name(key.bytes()) + "\"" +
         (key.database() == 0 ? "" : " in database " + std::to_string(key.database()));
}

}  // namespace atolldb::tools::backup
