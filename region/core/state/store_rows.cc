#include "region/core/state/store_rows.h"

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "crdt/rows/row_key.h"

namespace atolldb::region {

namespace {
bool is_string_row(BytesView store_key) {
  constexpr size_t kNameBytes = 1 + sizeof(crdt::RowId);
  return store_key.size() > kNameBytes &&
         store_key[store_key.size() - kNameBytes] == static_cast<char>(crdt::RowTag::string);
}
}  // namespace

void StoreRows::met_damage(BytesView row_key) {
  if (!canary("damaged_row_absent")) damaged_.insert(crdt::partition_of(row_key));
}

bool StoreRows::get(BytesView row_key, Bytes& row) {
  if (!pending_.empty()) {
    if (auto at = pending_.find(row_key); at != pending_.end()) {
      if (at->second.value) row = *at->second.value;
      return at->second.value.has_value();
    }
  }
  const storage::Found found = store_.get(row_key, row);
  if (found == storage::Found::damaged) met_damage(row_key);
  return found == storage::Found::yes;
}

void StoreRows::put(BytesView row_key, Bytes&& row, bool is_new) {
  snapshots_.before_change(row_key);
  auto at = pending_.lower_bound(row_key);
  if (at != pending_.end() && at->first == row_key)
    at->second.value = std::move(row);
  else
    pending_.emplace_hint(at, Bytes(row_key), crdt::RowChange{std::move(row), is_new});
}

void StoreRows::erase(BytesView row_key) {
  snapshots_.before_change(row_key);
  auto at = pending_.lower_bound(row_key);
  if (at == pending_.end() || at->first != row_key)
    pending_.emplace_hint(at, Bytes(row_key), crdt::RowChange{});
  else if (at->second.is_new)
    pending_.erase(at);
  else
    at->second.value = std::nullopt;
}

void StoreRows::walk(BytesView from, BytesView to, const std::function<bool(BytesView, BytesView)>& visit) {
  if (pending_.empty()) {
    if (!store_.walk(from, to, visit)) met_damage(from);
    return;
  }
  crdt::walk_changed(pending_, from, to, visit, [&](const auto& stored) {
    if (!store_.walk(from, to, stored)) met_damage(from);
  });
}

void StoreRows::walk(BytesView from, BytesView to, const std::function<bool(BytesView, BytesView)>& visit,
                     storage::Steps& steps, storage::Detail detail) {
  ensure(pending_.empty(), "a bounded walk sees what is committed");
  storage::Steps unbounded{SIZE_MAX, {}};
  storage::Steps* const limit = canary("steps_ignored") ? &unbounded : &steps;
  const bool is_intact = detail == storage::Detail::rows
                             ? store_.walk(from, to, visit, limit)
                             : store_.skim(from, to, visit, limit, detail, crdt::is_in_journal);
  if (!is_intact) met_damage(from);
}

void StoreRows::walk_back(BytesView from, BytesView to, const Visitor& visit) {
  crdt::walk_changed_back(pending_, from, to, visit, [&](const auto& stored) {
    if (!store_.walk_back(from, to, stored)) met_damage(from);
  });
}

void StoreRows::skim(BytesView from, BytesView to, const Visitor& visit) {
  const auto skim_stored = [&](const Visitor& each) {
    if (!store_.skim(from, to, each, nullptr, storage::Detail::rows, crdt::is_in_journal)) met_damage(from);
  };
  pending_.empty() ? skim_stored(visit) : crdt::walk_changed(pending_, from, to, visit, skim_stored);
}

void StoreRows::walk_summaries(BytesView from, BytesView to, const Visitor& visit) {
  if (!pending_.empty()) return skim(from, to, visit);
  if (!store_.skim(from, to, visit, nullptr, storage::Detail::summaries, crdt::is_in_journal))
    met_damage(from);
}

bool StoreRows::has_any(BytesView prefix) {
  bool found = false;
  walk_summaries(prefix, crdt::key_end(prefix), [&found](BytesView, BytesView) { return !(found = true); });
  return found;
}

BytesView StoreRows::view_chunk(BytesView row_key, size_t& offset) {
  return pending_.contains(row_key) ? BytesView() : store_.view_chunk(row_key, offset);
}

void StoreRows::write(crdt::PlainRow&& row, storage::Batch& batch) {
  ensure(pending_.empty(), "a row that is written alone has nothing before it");
  snapshots_.before_change(row.key);
  deadlines_.drain(batch);
  if (crdt::is_dated(row.row)) deadlines_.add_demand(crdt::partition_of(row.key));
  batch.rows.push_back({std::move(row.key), std::move(row.row), false});
}

void StoreRows::drain(storage::Batch& batch) {
  deadlines_.drain(batch);
  fences_.drain(batch);
  if (kept_.is_watching()) kept_.save(pending_, batch);
  BytesView previous;  // the prefix of the latest key that has a TTL
  uint64_t rows_of_key = 0;
  for (const auto& [row_key, change] : pending_) {
    ++(change.value ? rows_written_ : rows_erased_);
    if (!change.value && is_string_row(row_key)) deadlines_.note_erased_key();
    if (!change.value || change.value->size() < 2 || !crdt::is_dated(*change.value)) continue;
    if (previous.empty() || !row_key.starts_with(previous)) {
      const std::optional<crdt::RowKeyParts> parts = crdt::parse_row_key(row_key);
      if (!parts) continue;
      previous = parts->prefix;
      rows_of_key = 0;
    }
    if (rows_of_key++ % kRowsOfRemoval == 0) deadlines_.add_demand(crdt::partition_of(row_key));
  }
  while (!pending_.empty()) {
    auto node = pending_.extract(pending_.begin());
    crdt::RowChange& change = node.mapped();
    batch.rows.push_back({std::move(node.key()), std::move(change.value), change.is_new});
  }
}

}  // namespace atolldb::region
