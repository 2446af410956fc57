#pragma once
// Reads a key as pieces, and writes a piece (docs/internals/backup.md). What is particular to a data type is
// behind PieceType.

#include <optional>
#include <vector>

#include "crdt/deltas/piece.h"
#include "crdt/replica/key_state.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/changed_rows.h"

namespace atolldb::crdt {

struct DumpedKey {
  std::vector<Piece> pieces;  // without their hashes
  Bytes next;                 // the position at which the key goes on; empty: that was all
};
enum class DumpForm : uint8_t {
  all,
  whole_strings,   // A string in extents is one value, if it fits.
  without_losses,  // No piece has the state `lost`, or a sibling of a string in extents.
  exact,           // Every value has its expiry time, and hidden pieces can be put back (saved_item.h).
  exact_without_losses,
};
// Reads the key from the position `from`, or from its beginning if that is empty. One call returns at most
// kPieceItemsMax items, and ends with the first item that takes it to 256 KiB. Errc::invalid.
Result<DumpedKey> dump_key(const Replica& replica, KeyView name, BytesView from,
                           DumpForm form = DumpForm::all);

// Like dump_key(). Requires: `from` is empty, or has kDumpPositionBytes.
DumpedKey dump_opened_key(const KeyState& key, BytesView from, DumpForm form);
inline constexpr size_t kDumpPositionBytes = 21;

// Returns what dump_key() would return if this row were the key's only one. Nothing: only dump_key() can
// tell. Most keys are one row with one value, and need no look-up this way.
std::optional<Piece> dump_single_row(const Replica& replica, const RowKeyParts& place, BytesView row);

// One key of a replica as it was at one moment, so that a dump can read the key in several calls while
// clients change it. The snapshot reads the stored rows, and keeps the earlier version of each row that
// changes.
class KeySnapshot final : private Rows {
 public:
  // The replica's rows outlive the snapshot. Requires: the key is not half merged.
  KeySnapshot(const Replica& replica, KeyView key);

  // Holds only this key, and judges expiry by the time of the snapshot.
  const Replica& data() const { return data_; }
  const Bytes& prefix() const { return prefix_; }
  // Whether the row belongs to the key, or to the key's index.
  bool covers(BytesView row_key) const { return row_key.starts_with(prefix_) || row_key.starts_with(index_); }
  // Must be called before any stored row that the snapshot covers changes.
  void preserve(BytesView row_key);
  size_t preserved_bytes() const { return bytes_; }

 private:
  bool get(BytesView row_key, Bytes& row) override;
  void put(BytesView, Bytes&&, bool) override { ensure(false, "a snapshot is only read"); }
  void erase(BytesView) override { ensure(false, "a snapshot is only read"); }
  void walk(BytesView from, BytesView to, const Visitor& visit) override;
  void walk_back(BytesView from, BytesView to, const Visitor& visit) override;
  void walk_live(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) override;

  Rows& stored_;
  const Bytes prefix_, index_;
  ChangedRows earlier_;
  size_t bytes_ = 0;
  Replica data_;
};

// Mutation::count is a PutBackResult. With `equal`, Mutation::value has the size of a collection in decimal,
// unless the mode is `replace`. Mutation::values names the items whose numbers cannot go beneath their
// increments. The update is complete, so crdt::date() must not be called on it.
// Without `announces`, the update skips PieceType::announce().
// Errc::invalid, Errc::too_large, and the errors of decode_context().
Result<Mutation> put_back(Replica& replica, PutBack&& put, const Dot& dot, Hlc hlc, bool announces = false);

}  // namespace atolldb::crdt
