#pragma once
// Rows that were written or erased, and lie over those of a store until they are committed or dropped.

#include <functional>
#include <map>
#include <optional>

#include "crdt/base/bytes.h"

namespace atolldb::crdt {

struct RowChange {
  std::optional<Bytes> value;  // nothing: erased
  bool is_new = false;
};
using ChangedRows = std::map<Bytes, RowChange, std::less<>>;

// Visits the rows from <= key < to as the changes leave them. `walk_stored` walks the stored rows of that
// range with the visitor that it is given.
template <typename Visit, typename WalkStored>
void walk_changed(const ChangedRows& changes, BytesView from, BytesView to, const Visit& visit,
                  const WalkStored& walk_stored) {
  auto at = changes.lower_bound(from);
  bool going = true;
  const auto changes_before = [&](BytesView bound) {
    for (; going && at != changes.end() && at->first.compare(bound) < 0; ++at)
      if (const auto& value = at->second.value) going = visit(at->first, *value);
  };
  const auto visit_stored = [&](BytesView key, BytesView stored) {
    changes_before(key);
    if (!going) return false;
    if (at == changes.end() || at->first != key) return going = visit(key, stored);
    if (const auto& value = at->second.value) going = visit(key, *value);
    ++at;
    return going;
  };
  walk_stored(std::cref(visit_stored));
  changes_before(to);
}

// Does the same in descending order, in which `walk_stored` walks, too.
template <typename Visit, typename WalkStored>
void walk_changed_back(const ChangedRows& changes, BytesView from, BytesView to, const Visit& visit,
                       const WalkStored& walk_stored) {
  auto at = std::make_reverse_iterator(changes.lower_bound(to));
  bool going = true, is_changed = false;
  const auto changes_down_to = [&](BytesView bound) {
    for (is_changed = false; going && at != changes.rend() && at->first.compare(bound) >= 0; ++at) {
      is_changed = at->first == bound;
      if (const auto& value = at->second.value) going = visit(at->first, *value);
    }
  };
  const auto visit_stored = [&](BytesView key, BytesView stored) {
    changes_down_to(key);
    return going = going && (is_changed || visit(key, stored));
  };
  walk_stored(std::cref(visit_stored));
  changes_down_to(from);
}

}  // namespace atolldb::crdt
