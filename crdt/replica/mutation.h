#pragma once
// The result type of the mutators of all data types, and the checks that they share.

#include <cstdint>
#include <optional>
#include <vector>

#include "crdt/base/result.h"
#include "crdt/deltas/delta.h"

namespace atolldb::crdt {

// The result of a mutator. Without a delta there is nothing to do (DEL of an absent key), and the answer is a
// read.
struct Mutation {
  std::optional<Delta> delta;
  int64_t count = 0;   // items added or removed, or keys deleted
  Bytes value;         // of an increment: the new sum in decimal
  bool found = false;  // if the update was asked for the old value: there was one
  std::vector<Bytes> values;
  // The expiry time that the written value brings along, if it has one of its own.
  std::optional<uint64_t> until_ms;
  // Says whether Redis counts the write as a change of the key, where that does not follow from the delta.
  // For example, SADD of an existing member has a delta only to win against a concurrent SREM.
  std::optional<bool> is_change = {};

  // The delta of a mutator that always returns one.
  Delta& update() {
    ensure(delta.has_value(), "this mutator always writes");
    return *delta;
  }
};

Error wrong_type();
// A mutator returns this error at Replica::removal_limit(). Clients never see the error.
Error needs_portions();
bool asks_for_portions(Errc code, BytesView message);
inline bool asks_for_portions(const Error& error) { return asks_for_portions(error.code, error.message); }

// These return Errc::too_large. `what` begins the message, as in "an element".
Status check_key(KeyView key);
Status check_items(const char* what, const std::vector<BytesView>& items);

}  // namespace atolldb::crdt
