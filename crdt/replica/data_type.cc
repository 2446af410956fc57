#include "crdt/replica/data_type.h"

#include <algorithm>

namespace atolldb::crdt {

void DataType::describe_shown(const KeyState& key, Conflict& conflict) const {
  if (key.has_value()) value_type().describe_shown(key, conflict);
}

uint64_t CollectionType::deadline(const Row& item) const {
  uint64_t latest = 0;
  for (const Live& l : item.live) latest = std::max(latest, l.until_ms);
  return latest;
}

}  // namespace atolldb::crdt
