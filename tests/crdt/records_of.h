#pragma once
// The journal rows of one update's values.

#include <vector>

#include "crdt/replica/conflicts.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

inline std::vector<RowName> records_of(const Replica& replica, BytesView key, const Dot& loser) {
  std::vector<RowName> out;
  for (const Conflict& lost : crdt::conflicts_at(replica, key, journal_place()))
    if (lost.dot == loser) out.push_back(record_row(lost));
  return out;
}

}  // namespace atolldb::crdt
