#include "crdt/rows/field_index.h"

#include "crdt/base/big_endian.h"
#include "crdt/rows/field_parts.h"
#include "crdt/rows/sort_indexes.h"

namespace atolldb::crdt {

namespace {

// An entry consists of one of these bytes, the time and the row's id. On disk: never change.
constexpr char kFieldEnds = 'e', kPartEnds = 'p';

Bytes field_entry_at(char kind, uint64_t ms) {
  Bytes out(1, kind);
  append_big_endian(out, ms);
  return out;
}

uint64_t time_of_field_entry(BytesView entry) { return read_big_endian(entry.substr(1, sizeof(uint64_t))); }

// Visits the entries of one kind from the time `from_ms` on. Returns false if the tree is broken.
bool walk_field_entries(const SortTree& tree, char kind, uint64_t from_ms, const SortTree::Visitor& visit) {
  const std::optional<uint64_t> skipped = tree.rank(field_entry_at(kind, from_ms));
  return skipped &&
         tree.walk(*skipped, false, [&](BytesView entry) { return entry.starts_with(kind) && visit(entry); });
}

}  // namespace

FieldIndex::FieldIndex(Rows& rows, BytesView prefix)
    : tree_(SortIndexes::tree_of(rows, prefix, RowTag::field)) {}

IndexEntries FieldIndex::entries_of(const RowId& id, const Row& row) {
  const std::optional<FieldTimes> times = field_times(row);
  if (!times) return {};
  IndexEntries out{field_entry_at(kFieldEnds, times->last_ms).append(id.data(), id.size()), Bytes()};
  if (times->first_ms < times->last_ms)
    out[1] = field_entry_at(kPartEnds, times->first_ms).append(id.data(), id.size());
  return out;
}

std::optional<uint64_t> FieldIndex::next_after(uint64_t after_ms) const {
  uint64_t next_ms = kNever;
  const auto take = [&](BytesView entry) {
    next_ms = std::min(next_ms, time_of_field_entry(entry));
    return false;
  };
  for (const char kind : {kFieldEnds, kPartEnds})
    if (!walk_field_entries(tree_, kind, after_ms + 1, take)) return std::nullopt;
  return next_ms;
}

std::optional<std::vector<RowId>> FieldIndex::due(uint64_t now_ms, size_t rows_max) const {
  std::vector<RowId> ids;
  const auto take = [&](BytesView entry) {
    if (ids.size() == rows_max || time_of_field_entry(entry) > now_ms) return false;
    entry.copy(ids.emplace_back().data(), sizeof(RowId), 1 + sizeof(uint64_t));
    return true;
  };
  for (const char kind : {kFieldEnds, kPartEnds})
    if (!walk_field_entries(tree_, kind, 0, take)) return std::nullopt;
  std::sort(ids.begin(), ids.end());
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  return ids;
}

std::optional<FieldIndex::Absent> FieldIndex::absent(uint64_t now_ms) const {
  const std::optional<uint64_t> fields =
      tree_.rank(field_entry_at(kFieldEnds, std::max<uint64_t>(now_ms, 1) + 1));
  if (!fields) return std::nullopt;
  Absent out{*fields};
  const auto take = [&](BytesView entry) {
    out.latest_ms = time_of_field_entry(entry);
    return false;
  };
  return *fields == 0 || tree_.walk(*fields - 1, false, take) ? std::optional(out) : std::nullopt;
}

std::vector<RowId> fields_expiring_in_parts(Rows& rows, BytesView prefix, uint64_t now_ms, size_t rows_max) {
  const SortTree tree = SortIndexes::tree_of(rows, prefix, RowTag::field);
  const auto first = tree.rank(field_entry_at(kPartEnds, 0)),
             next = tree.rank(field_entry_at(kPartEnds, now_ms + 1));
  std::vector<RowId> ids;
  const auto take = [&](BytesView entry) {
    entry.copy(ids.emplace_back().data(), sizeof(RowId), 1 + sizeof(uint64_t));
    return time_of_field_entry(entry) <= now_ms;
  };
  if (!first || !next || !tree.walk(*next - std::min<uint64_t>(rows_max, *next - *first), false, take))
    return {};
  return ids;
}

}  // namespace atolldb::crdt
