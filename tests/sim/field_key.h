#pragma once
// Fields of maps are judged as strings are: each follows the rules of one. So that every checker does, an
// operation on a field, and what it left behind, stand under a key of their own: the map's, a dot, and the
// field's name. Loads use these few names.

#include <optional>
#include <string>

#include "crdt/rows/row_key.h"
#include "crdt/types/maps/maps.h"
#include "tests/sim/dated_key.h"
#include "tests/sim/script_key.h"

namespace atolldb::sim {

inline constexpr uint32_t kMapFields = 4;
inline constexpr char kMapLetter = 'p';  // begins the key of a map, and of nothing else

// Begins the keys of the load `expiring`.
inline bool expires_soon(const Bytes& key) { return key.starts_with('t'); }
// Begins the keys of the load `gone`, which no checker judges.
inline bool is_of_gone(const Bytes& key) { return key.starts_with('g'); }
inline bool is_of_sorted_sets(const Bytes& key) { return key.starts_with('y'); }
// Keys whose deadlines pass while a run lasts, and those of scripts, have checkers of their own.
inline bool is_judged_apart(const Bytes& key) {
  return expires_soon(key) || is_dated(key) || is_of_gone(key) || is_scripted(key) || is_of_sorted_sets(key);
}

inline Bytes field_key(const Bytes& map, uint32_t field) { return map + ".f" + std::to_string(field); }
inline bool is_field_key(const Bytes& key) {
  return !key.empty() && key.front() == kMapLetter && key.find('.') != Bytes::npos;
}
// The key that a cluster knows. Every other one of the load `restored` is in another database.
inline Key key_of(const Bytes& key) {
  if (is_dated(key)) return {key, database_of_dated(key)};
  constexpr uint8_t kAnotherDatabase = 5;
  if (is_of_bank(key) && key.find('{') == Bytes::npos) return {key, kAnotherDatabase};
  const bool elsewhere = key.size() > 1 && key[0] == 'x' && (key[1] - '0') % 2 == 1;
  return {is_field_key(key) ? key.substr(0, key.rfind('.')) : key, elsewhere ? kAnotherDatabase : uint8_t{0}};
}
inline Bytes field_of(const Bytes& key) { return key.substr(key.rfind('.') + 1); }

inline std::optional<Bytes> field_key(const Bytes& map, const crdt::RowName& row) {
  for (uint32_t field = 0; field < kMapFields; ++field) {
    const Bytes key = field_key(map, field);
    if (crdt::field_row(field_of(key)) == row) return key;
  }
  return std::nullopt;
}

}  // namespace atolldb::sim
