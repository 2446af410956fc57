#pragma once
// Asks the store to bring a key's rows into memory before the event loop reads them
// (docs/internals/storage.md, "More data than memory").

#include "crdt/rows/row_key.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

// Begins to fetch the key's rows if reading them might block the loop on the disk. Returns true while a
// request for the key should wait.
inline bool prefetch_rows(const NodeState& node, const KeyPlace& key,
                          storage::Detail detail = storage::Detail::rows) {
  const auto head = crdt::key_head(key);
  static_assert(head.size() == storage::kKeyHeadBytes);
  return node.store.prefetch({head.data(), head.size()}, detail);
}

// Returns the step of a walk that lists so many keys from this place on. Its limit of 0 bytes tells the store
// to fetch only the first rows of each key, and summaries in place of large values.
inline storage::ScanStep step_over_keys(const KeyPlace& from, size_t keys) {
  return {{{crdt::key_prefix(from, {}), crdt::partition_end(from.partition)}}, keys, 0};
}

}  // namespace atolldb::region
