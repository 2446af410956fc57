#pragma once
// Programs before format 15 cannot read strings in extents, and other readers of the feed must ask for them.
// Dumps and the change feed send them such a string whole, if it fits into one value. Only backups and
// restores ask for the exact form of pieces.

#include "crdt/replica/extent_string.h"
#include "crdt/replica/piece_type.h"
#include "region/core/state/node_state.h"
#include "region/request/request_backup.h"

namespace atolldb::region {

// `reader` is one of the program's routing_keys().
inline bool reads_extents(KeyView reader) {
  return !reader.starts_with("atoll:dump:") && !reader.starts_with("atoll:dump9:") &&
         !reader.starts_with("atoll:feed:");
}

// A backup must stay restorable for as long as the cluster can return to older nodes.
inline bool gets_exact_form(const NodeState& node, KeyView reader) {
  return reader.starts_with(kExactReader) && node.compatibility.allows(Feature::exact_backups);
}

inline crdt::Row row_of_whole_string(const crdt::KeyState& key) {
  return crdt::piece_type(crdt::Type::string).held(crdt::with_expanded_heads(key), crdt::string_row());
}

}  // namespace atolldb::region
