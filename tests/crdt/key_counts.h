#pragma once
// Compares a replica's key counts with a walk over its rows.

#include <array>
#include <set>

#include "crdt/replica/replica.h"
#include "tests/crdt/map_rows.h"

namespace atolldb::crdt {

// Returns false if the replica knows a count, and that count is wrong.
inline bool counts_its_keys(const Replica& replica, MapRows& rows) {
  std::set<BytesView> prefixes;
  for (const auto& [key, bytes] : rows.rows)
    if (const std::optional<RowKeyParts> row = parse_row_key(key);
        row && key < partition_end(replica.partition()))
      if (holds_value(row->name.tag, decode_stored(row->name, bytes))) prefixes.insert(row->prefix);
  std::array<uint64_t, kDatabases + 1> keys{};
  for (const BytesView prefix : prefixes)
    if (const std::optional<uint8_t> counter = counter_of(rows, prefix)) ++keys.at(*counter);
  for (uint8_t counter = 0; counter <= kDatabases; ++counter)
    if (replica.digests().keys(counter).value_or(keys.at(counter)) != keys.at(counter)) return false;
  return true;
}

}  // namespace atolldb::crdt
