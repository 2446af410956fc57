#include "crdt/replica/named_items.h"

#include <algorithm>

#include "crdt/replica/data_type.h"
#include "crdt/rows/field_ttls.h"
#include "crdt/rows/row_codec.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kListedBytesOfRow = 1024;  // So many bytes take as long to read as a row.

BytesView without_id(BytesView row_key) { return row_key.substr(0, row_key.size() - sizeof(RowId)); }

// A write does not know how large its map is. One row in 1,024 is a sample, and a map
// that takes long to walk has one almost surely.
bool is_rare_sample(BytesView row_key) { return sample_bits(row_key) % 1024 == 0; }

bool must_be_named(const Row& row) {
  const auto has_basis = [](const Live& l) { return !l.basis.empty(); };
  const auto is_absent = [&](const Dot& named) { return row.find(named) == nullptr; };
  // A clear may have to close a timer whose value is absent.
  for (const Live& l : row.live)
    if (l.is_field_timer && std::ranges::any_of(names_in(l), is_absent)) return true;
  return !row.empty() && (std::ranges::count(row.live, false, &Live::is_field_timer) != 1 ||
                          std::ranges::any_of(row.live, &Live::is_total) || !row.context.empty() ||
                          !row.baselines.empty() || std::ranges::any_of(row.live, has_basis));
}

}  // namespace

const std::set<RowId>* NamedItems::find(BytesView collection) const {
  const auto at = lists_.find(collection);
  return at != lists_.end() && at->second.whole && !at->second.overflowed ? &at->second.ids : nullptr;
}

NamedItems NamedItems::of_key(BytesView prefix) const {
  NamedItems out;
  for (auto at = lists_.lower_bound(prefix); at != lists_.end() && at->first.starts_with(prefix); ++at) {
    if (!at->second.whole) continue;
    out.lists_.insert(*at);
    out.ids_ += at->second.ids.size();
  }
  return out;
}

void NamedItems::note(List& list, BytesView row_key, bool is_named) {
  if (list.overflowed) return;
  RowId id;
  row_key.copy(id.data(), id.size(), row_key.size() - id.size());
  if (!is_named)
    ids_ -= list.ids.erase(id);
  else if (list.ids.insert(id).second)
    ++ids_;
  if (ids_ <= kIdsMax) return;
  ids_ -= list.ids.size();
  list.ids.clear();
  list.overflowed = true;
}

void NamedItems::note_change(BytesView row_key, const Row& row, bool was_stored) {
  const auto at = lists_.find(without_id(row_key));
  if (at == lists_.end()) {
    if (!was_stored && is_rare_sample(row_key)) begin(without_id(row_key));
    return;
  }
  List& list = at->second;
  if (!list.whole && row_key > list.cursor) return;
  list.rows += (row.empty() ? 0 : 1) - (was_stored ? 1 : 0);
  note(list, row_key, must_be_named(row));
  if (list.whole && list.rows < kListedFrom / 2) drop(at);
}

void NamedItems::begin(BytesView collection) {
  if (lists_.size() < kListsMax && lists_.try_emplace(Bytes(collection)).second)
    unfinished_.emplace(collection);
}

void NamedItems::restart_all() {
  ids_ = 0;
  for (auto& [collection, list] : lists_) {
    list = {};
    unfinished_.insert(collection);
  }
}

void NamedItems::drop(Lists::iterator at) {
  ids_ -= at->second.ids.size();
  unfinished_.erase(at->first);
  lists_.erase(at);
}

std::optional<RowRange> NamedItems::next_rows() const {
  if (unfinished_.empty()) return std::nullopt;
  const Bytes& collection = *unfinished_.begin();
  return RowRange{std::max(collection, lists_.at(collection).cursor),
                  tag_end(BytesView(collection).substr(0, collection.size() - 1),
                          static_cast<RowTag>(collection.back()))};
}

size_t NamedItems::step(Rows& rows, size_t rows_max, const std::function<bool()>& met_damage) {
  const auto at = lists_.find(*unfinished_.begin());
  const BytesView collection = at->first;
  List& list = at->second;
  const auto tag = static_cast<RowTag>(collection.back());
  const CollectionType& type = collection_type(tag);
  size_t work = 0;
  const auto visit = [&](BytesView key, BytesView bytes) {
    ++list.rows;
    if (!type.is_plain(bytes)) note(list, key, must_be_named(decode_stored(name_in(key), bytes)));
    work += 1 + bytes.size() / kListedBytesOfRow;
    if (work >= rows_max) list.cursor = key;
    return work < rows_max;
  };
  const Bytes from = list.cursor.empty() ? Bytes(collection) : list.cursor + '\0';
  rows.walk(from, tag_end(collection.substr(0, collection.size() - 1), tag), std::cref(visit));
  list.whole = work < rows_max;
  if (met_damage() || (list.whole && list.rows < kListedFrom))
    drop(at);
  else if (list.whole)
    unfinished_.erase(at->first);
  return std::max<size_t>(work, 1);
}

}  // namespace atolldb::crdt
