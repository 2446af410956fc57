#pragma once
// The fast path of a SET whose key is absent, or holds one value and no timer. Such a plain SET
// always yields the new value's row, and a two-part delta whose causal context is the replica's version
// vector. These functions write the row and the delta directly as bytes. The bytes equal those of the general
// path, set() and Replica::apply() (tests/crdt/plain_test.cc).

#include <optional>

#include "crdt/types/registers/plain_rows.h"

namespace atolldb::crdt::strings {

// Where a plain SET writes.
struct PlainPlace {
  KeyPlace key;
  Bytes prefix;                     // the prefix that all row keys of the key share
  std::optional<RowDigest> before;  // the digest of the row that the SET replaces, if there is one
  uint64_t until_ms = kNever;       // the expiry time of that row, if the row has been read
};

// The value that a plain SET writes. Its expiry time is kNever, or a lone deadline (row_codec.h).
struct PlainValue {
  BytesView bytes;
  uint64_t until_ms = kNever;
};

// The update of a plain SET that another replica has made. The views borrow from the encoded delta.
struct PlainDelta {
  KeyView key;
  Dot dot;
  BytesView context, live;
  uint64_t until_ms = kNever;
};

// Returns the summary that the store keeps beside a large row (crdt/rows/outline.h), or empty bytes for none.
Bytes summarize_row(BytesView row_key, BytesView row);

// -- At the coordinator

// Returns where a SET of the key writes, or nothing if the SET must take the general path. That
// includes a key whose value has expired.
std::optional<PlainPlace> plain_place(const Replica& replica, KeyView key);
// Encodes the update into `delta`. Returns the new value's part of it, which enter_plain() takes as `live`.
BytesView encode_plain(const Replica& replica, const PlainHead& head, const PlainValue& value, Hlc hlc,
                       DotForm form, Bytes& delta);

// -- At the other replicas

// Returns nothing if the bytes are not the update of a plain SET.
std::optional<PlainDelta> read_plain(BytesView delta);
// Usually reads no row, because `before` is the digest of the row that the coordinator has found. Returns
// nothing if the two replicas' version vectors differ; the delta must then take the general path.
std::optional<PlainPlace> plain_place(const Replica& replica, const PlainDelta& delta,
                                      const std::optional<RowDigest>& before);

// -- At all replicas

// A guarded SET is logged at once, and merged when it is committed. Other updates may enter in between.

// Works like read_plain(), and also validates the causal context.
std::optional<PlainDelta> check_plain(BytesView delta);
// The row that the coordinator has found when it made the update. The coordinator vouches that no earlier
// update of its actor changes the key, except those in the update's context.
struct FoundRow {
  std::optional<RowDigest> digest;  // This is empty if the key was absent.
  bool is_own = false;              // This replica is that coordinator.
};
// Returns nothing if the committed SET must take the general path. Reads no row if `found` still holds.
std::optional<PlainPlace> place_of_committed(const Replica& replica, const PlainDelta& delta,
                                             const std::optional<FoundRow>& found);

// Where a SET of another region writes.
struct ArrivalPlace {
  PlainPlace place;
  // The replica has exactly the SET's context and the earlier updates of the SET's actor. All replicas of
  // which this is true have the same row, so the coordinator may name the row to its followers.
  bool is_in_step = false;
};
// Returns nothing unless the SET replaces all that its key holds. `found` is the row that the receiving
// coordinator has named. Requires: the version vector lacks the SET.
std::optional<ArrivalPlace> place_of_arrival(const Replica& replica, const PlainDelta& delta,
                                             const std::optional<FoundRow>& found);

// Merges the update, and returns its row unstored. Requires: the replica is unchanged since plain_place().
PlainRow enter_plain(Replica& replica, PlainPlace&& at, BytesView live, const Dot& dot, uint64_t until_ms);

}  // namespace atolldb::crdt::strings
