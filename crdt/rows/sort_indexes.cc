#include "crdt/rows/sort_indexes.h"

#include <algorithm>
#include <map>

#include "crdt/base/canary.h"
#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

namespace {

std::optional<Bytes> sort_key_of(RowTag tag, const Row& row) {
  return row.live.empty() ? std::nullopt : std::optional(row_type(tag).sort_key(row));
}

// Rebuilds the index of each sorted collection that has rows with `from` <= key < `to`.
void index_rows(Rows& rows, BytesView from, BytesView to) {
  std::map<std::pair<Bytes, RowTag>, std::vector<Bytes>> collections;
  const auto collect = [&](BytesView key, BytesView bytes) {
    const std::optional<RowKeyParts> parts = parse_row_key(key);
    if (!parts || !is_sorted_item(parts->name.tag)) return true;
    std::vector<Bytes>& sort_keys = collections[{Bytes(parts->prefix), parts->name.tag}];
    if (auto sort_key = sort_key_of(parts->name.tag, decode_stored(parts->name, bytes)))
      sort_keys.push_back(std::move(*sort_key));
    return true;
  };
  rows.walk(from, to, std::cref(collect));
  for (auto& [collection, sort_keys] : collections) {
    std::ranges::sort(sort_keys);
    SortIndexes::tree_of(rows, collection.first, collection.second).assign(sort_keys);
  }
}

}  // namespace

SortTree SortIndexes::tree_of(Rows& rows, BytesView prefix, RowTag tag) {
  const RowId id = hashed_id(tag_begin(prefix, tag));
  return {rows, index_place(prefix).append(id.data(), id.size())};
}

void SortIndexes::note_change(Rows& rows, BytesView row_key, const Row& row, bool was_stored) {
  const RowName name = name_in(row_key);
  const BytesView prefix = row_key.substr(0, row_key.size() - 1 - sizeof(RowId));
  std::optional<Bytes> before;
  if (Bytes stored; was_stored && rows.get(row_key, stored))
    before = sort_key_of(name.tag, decode_stored(name, stored));
  const std::optional<Bytes> after = sort_key_of(name.tag, row);
  if (before == after || (before && after && canary(Canary::index_keeps_old_score))) return;
  SortTree tree = tree_of(rows, prefix, name.tag);
  const auto change = [&] { return (!before || tree.erase(*before)) && (!after || tree.insert(*after)); };
  const bool is_broken = !broken_.empty() && broken_.erase(Bytes(prefix)) > 0;
  if (!is_broken && change()) return;
  tree.assign({});
  index_rows(rows, tag_begin(prefix, name.tag), tag_end(prefix, name.tag));
  change();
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
