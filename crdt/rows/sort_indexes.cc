#include "crdt/rows/sort_indexes.h"

#include <algorithm>
#include <map>

#include "crdt/base/canary.h"
#include "crdt/rows/field_index.h"
#include "crdt/rows/index_changes.h"
#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

namespace {

IndexEntries index_entries(const RowName& name, const Row& row) {
  if (name.tag == RowTag::field) return FieldIndex::entries_of(name.id, row);
  return {row.live.empty() ? Bytes() : row_type(name.tag).sort_key(row), Bytes()};
}

// Rebuilds the index of each sorted collection that has rows with `from` <= key < `to`.
void index_rows(Rows& rows, BytesView from, BytesView to) {
  std::map<std::pair<Bytes, RowTag>, std::vector<Bytes>> collections;
  const auto collect = [&](BytesView key, BytesView bytes) {
    const std::optional<RowKeyParts> parts = parse_row_key(key);
    if (!parts || !(is_sorted_item(parts->name.tag) || (parts->name.tag == RowTag::field && is_dated(bytes))))
      return true;
    std::vector<Bytes>& sort_keys = collections[{Bytes(parts->prefix), parts->name.tag}];
    for (Bytes& entry : index_entries(parts->name, decode_stored(parts->name, bytes)))
      if (!entry.empty()) sort_keys.push_back(std::move(entry));
    return true;
  };
  rows.walk(from, to, std::cref(collect));
  for (auto& [collection, sort_keys] : collections) {
    std::ranges::sort(sort_keys);
    SortIndexes::tree_of(rows, collection.first, collection.second).assign(sort_keys);
  }
}

void add_changes(std::vector<SortTree::Change>& changes, IndexEntries entries, bool inserts) {
  for (Bytes& entry : entries)
    if (!entry.empty()) changes.push_back({std::move(entry), inserts});
}

// Returns false if the tree is broken.
bool replace_entries(SortTree& tree, const IndexEntries& before, const IndexEntries& after) {
  std::vector<SortTree::Change> changes;
  add_changes(changes, before, false);
  add_changes(changes, after, true);
  return tree.apply(std::move(changes));
}

void rebuild_tree(Rows& rows, BytesView prefix, RowTag tag) {
  SortIndexes::tree_of(rows, prefix, tag).assign({});
  index_rows(rows, tag_begin(prefix, tag), tag_end(prefix, tag));
}

}  // namespace

bool update_index(Rows& rows, BytesView prefix, RowTag tag, const UnindexedRows& changed) {
  std::vector<SortTree::Change> changes;
  for (const auto& [key, indexed] : changed) {
    const auto entries_of = [name = name_in(key)](BytesView row) {
      return row.empty() ? IndexEntries() : index_entries(name, decode_stored(name, row));
    };
    Bytes present;
    rows.get(key, present);
    add_changes(changes, entries_of(indexed), false);
    add_changes(changes, entries_of(present), true);
  }
  if (SortIndexes::tree_of(rows, prefix, tag).apply(std::move(changes))) return true;
  rebuild_tree(rows, prefix, tag);
  return false;
}

SortTree SortIndexes::tree_of(Rows& rows, BytesView prefix, RowTag tag) {
  const RowId id = hashed_id(tag_begin(prefix, tag));
  return {rows, index_place(prefix).append(id.data(), id.size())};
}

void SortIndexes::note_change(Rows& rows, BytesView row_key, const Row& row, bool was_stored) {
  const RowName name = name_in(row_key);
  const BytesView prefix = row_key.substr(0, row_key.size() - 1 - sizeof(RowId));
  IndexEntries before;
  if (Bytes stored; was_stored && rows.get(row_key, stored))
    before = index_entries(name, decode_stored(name, stored));
  const IndexEntries after = index_entries(name, row);
  if (before == after) return;
  SortTree tree = tree_of(rows, prefix, name.tag);
  const bool is_broken = !broken_.empty() && broken_.erase(Bytes(prefix)) > 0;
  if (!is_broken && replace_entries(tree, before, after)) return;
  rebuild_tree(rows, prefix, name.tag);
  replace_entries(tree, before, after);
}

void SortIndexes::note_changes(Rows& rows, BytesView prefix, std::vector<SortTree::Change>&& changes) {
  if (changes.empty()) return;
  if (canary("index_keeps_old_score") && changes.front().inserts != changes.back().inserts) return;
  const bool is_broken = !broken_.empty() && broken_.erase(Bytes(prefix)) > 0;
  if (is_broken || !tree_of(rows, prefix, RowTag::scored).apply(std::move(changes)))
    rebuild_tree(rows, prefix, RowTag::scored);
}

void SortIndexes::note_broken(BytesView prefix) {
  if (base_ != nullptr) return base_->note_broken(prefix);
  if (broken_.size() == kBrokenMax) broken_.erase(broken_.begin());
  broken_.emplace(prefix);
}

void SortIndexes::rebuild(Rows& rows, BytesView from, BytesView to) {
  const PartitionId partition = partition_of(from);
  erase_rows(rows, index_place(from),
             to == partition_end(partition) ? name_place(partition_begin(partition)) : index_place(to));
  index_rows(rows, from, to);
}

}  // namespace atolldb::crdt
