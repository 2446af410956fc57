#pragma once
// The short path of a SET over a key that is absent, or holds one value without an expiry time. The data
// model leaves one result there: the new value's row, and a delta of two parts that has seen everything that
// its replica has. These functions write both as bytes, and the bytes equal those of set() and
// Replica::apply() (tests/crdt/plain_test.cc).

#include <optional>

#include "crdt/types/registers/plain_rows.h"

namespace atolldb::crdt::strings {

// Where a plain SET writes.
struct PlainPlace {
  KeyPlace key;
  Bytes prefix;                  // of the key's rows
  std::optional<Digest> before;  // of the row that is there, if there is one
};

// The update of a plain SET that another replica has made. The views borrow from the encoded delta.
struct PlainDelta {
  KeyView key;
  Dot dot;
  BytesView context, live;
};

// -- At the coordinator

// Returns nothing if the SET must take the long path.
std::optional<PlainPlace> plain_place(const Replica& replica, KeyView key);
// Encodes the update into `delta`, and returns the part of it that enter_plain() takes as `live`.
BytesView encode_plain(const Replica& replica, const PlainHead& head, BytesView value, Hlc hlc, DotForm form,
                       Bytes& delta);

// -- At the other replicas

// Returns nothing if the bytes are not the update of a plain SET.
std::optional<PlainDelta> read_plain(BytesView delta);
// Usually needs no look at the row, because `before` is what the coordinator has found. Returns nothing if
// the coordinator had not seen exactly what this replica has; the delta must then take the long path.
std::optional<PlainPlace> plain_place(const Replica& replica, const PlainDelta& delta,
                                      const std::optional<Digest>& before);

// -- At all replicas

// Merges the update except for storing its row. Requires: the replica has not changed since plain_place().
PlainRow enter_plain(Replica& replica, PlainPlace&& at, BytesView live, const Dot& dot);

}  // namespace atolldb::crdt::strings
