#pragma once
// The short path of an integer increment of a key that has nothing but integer totals without expiry times,
// and in which the incrementing actor's own row is plain or absent. The update then has one part and no
// context, and replaces one row. These functions write both as bytes, and the bytes equal those of add() and
// Replica::apply() (tests/crdt/plain_test.cc).
//
// Each function that returns nothing has changed nothing, and the increment must take the long path.

#include <optional>

#include "crdt/types/registers/plain_rows.h"

namespace atolldb::crdt::counters {

// An increment that has been checked against the replica, and is valid until the replica changes.
struct PlainAdd {
  PlainHead head;
  KeyPlace place;
  Bytes row_key;                    // of the actor's total
  std::optional<RowDigest> before;  // of that row, if it exists
  uint64_t after_add = 0;           // the counter of the total in that row
  PlainTotal total;                 // the actor's new total
  bool adds_key = false;            // No row of the key holds a value.
};

// At the coordinator: prepares the increment, and sets `sum` to the counter's new value.
std::optional<PlainAdd> prepare_plain(const Replica& replica, const PlainHead& head, int64_t amount,
                                      int64_t& sum);
// At the other replicas: prepares the increment of an encoded update, from which the result borrows its key.
std::optional<PlainAdd> prepare_plain(const Replica& replica, BytesView delta);

// Returns the head, the total and `after_add` of a valid update, without looking at a replica.
std::optional<PlainAdd> read_plain(BytesView delta);

// No part refers to the `context`, if one is given. It tells an election what the coordinator had seen.
Bytes encode(const PlainAdd& add, const DotSet* context = nullptr, DotForm form = DotForm::plain);
// Merges the increment except for storing its row.
PlainRow enter_plain(Replica& replica, PlainAdd&& add);

}  // namespace atolldb::crdt::counters
