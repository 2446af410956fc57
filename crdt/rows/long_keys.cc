#include "crdt/rows/long_keys.h"

namespace atolldb::crdt {

namespace {

bool has_any_row(Rows& rows, BytesView prefix) {
  bool found = false;
  rows.skim(prefix, key_end(prefix), [&found](BytesView, BytesView) {
    found = true;
    return false;
  });
  return found;
}

}  // namespace

std::optional<Key> find_key(Rows& rows, BytesView prefix) {
  const KeyView stored = key_in(prefix);
  if (!is_of_long_key(prefix)) return Key(stored);
  Bytes name;
  if (!rows.get(name_place(prefix), name)) return std::nullopt;
  return Key(std::move(name), stored.database());
}

bool has_lost_name(Rows& rows, BytesView prefix) {
  return !find_key(rows, prefix) && has_any_row(rows, prefix);
}

void update_name(Rows& rows, BytesView prefix, KeyView key) {
  const bool has_rows = has_any_row(rows, prefix);
  if (has_rows && !is_long(key)) return;
  if (has_rows == find_key(rows, prefix).has_value()) return;
  if (has_rows)
    rows.put(name_place(prefix), Bytes(key.bytes()), false);
  else
    rows.erase(name_place(prefix));
}

}  // namespace atolldb::crdt
