#pragma once
// Finds the time from which the expiry of a key has to wait for a draft (rule 49 of
// docs/internals/replication.md).

#include <algorithm>

#include "crdt/replica/key_state.h"
#include "crdt/replica/mutation.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/field_index.h"

namespace atolldb::region {

// Returns when the key, or with `of_fields` one of its fields, first expires after the replica's time.
inline uint64_t next_expiry_of(const crdt::Replica& data, KeyView key, bool of_fields = true) {
  if (!data.dated() || !crdt::check_key(key)) return crdt::kNever;
  const crdt::KeyState state(data, key, crdt::KeyState::to_describe);
  if (state.type() == crdt::Type::none) return crdt::kNever;
  if (state.type() != crdt::Type::map || !of_fields) return state.deadline();
  const auto field_ms = crdt::FieldIndex(data.rows(), state.prefix()).next_after(data.time());
  return std::min(state.deadline(), field_ms.value_or(data.time() + 1));
}

// Does the same for another time, and leaves the replica's time as it is.
inline uint64_t next_expiry_after(const crdt::Replica& data, KeyView key, uint64_t after_ms) {
  crdt::ReadTime& time = data.read_time();
  const uint64_t now_ms = time.now_ms(), passed_ms = time.passed();
  time.set(after_ms);
  const uint64_t next_ms = next_expiry_of(data, key);
  time.set(now_ms);
  time.note_passed(passed_ms);
  return next_ms;
}

}  // namespace atolldb::region
