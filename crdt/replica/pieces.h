#pragma once
// Reads a key as pieces, and writes a piece (docs/internals/backup.md). What is particular to a data type is
// behind PieceType.

#include <optional>
#include <vector>

#include "crdt/deltas/piece.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

struct DumpedKey {
  std::vector<Piece> pieces;  // without their hashes
  Bytes next;                 // the position at which the key goes on; empty: that was all
};
// Reads the key from the position `from`, or from its beginning if that is empty. One call returns at most
// kPieceItemsMax items, and ends with the first item that takes it to 256 KiB. Errc::invalid.
Result<DumpedKey> dump_key(const Replica& replica, KeyView name, BytesView from);

// Returns what dump_key() would return if this row were the key's only one. Nothing: only dump_key() can
// tell. Most keys are one row with one value, and need no look-up this way.
std::optional<Piece> dump_single_row(const Replica& replica, const RowKeyParts& place, BytesView row);

// Mutation::count is a PutBackResult. The update is complete, so Replica::date() must not be called on it.
// Errc::invalid, Errc::too_large, and the errors of decode_context().
Result<Mutation> put_back(Replica& replica, PutBack&& put, const Dot& dot, Hlc hlc);

}  // namespace atolldb::crdt
