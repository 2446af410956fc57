#include "crdt/types/lists/list_rows.h"

#include <algorithm>

#include "crdt/replica/journal.h"

namespace atolldb::crdt::lists {

namespace {

auto over_live_items(const std::function<bool(const Item&)>& visit) {
  return [&visit](BytesView row_key, BytesView row) {
    const std::optional<Winner> winner = winner_in(row);
    return !winner || visit({name_in(row_key), row, winner->value, winner->hlc, winner->dot});
  };
}

}  // namespace

void walk(const KeyRows& key, End from, const std::function<bool(const Item&)>& visit, BytesView cursor) {
  if (from == End::left) return walk_behind(key, cursor, visit);
  key.walk_items_back(RowTag::item, over_live_items(visit), cursor);
}

void walk_behind(const KeyRows& key, BytesView after, const std::function<bool(const Item&)>& visit) {
  key.walk_items(RowTag::item, after, over_live_items(visit));
}

std::optional<RowName> row_at(const KeyRows& key, int64_t index) {
  End from = index < 0 ? End::right : End::left;
  auto skipped = static_cast<uint64_t>(index < 0 ? ~index : index);
  if (skipped > 0) {
    const uint64_t length = key.count_items(RowTag::item);
    if (skipped >= length) return std::nullopt;
    if (skipped > length / 2) {
      skipped = length - 1 - skipped;
      from = from == End::left ? End::right : End::left;
    }
  }
  std::optional<RowName> found;
  walk(key, from, [&](const Item& item) {
    if (skipped-- == 0) found = item.name;
    return !found;
  });
  return found;
}

Span span_of(const Range& range, uint64_t length) {
  const auto end = static_cast<int64_t>(length);
  const int64_t first = range.first < 0 ? std::max<int64_t>(0, end + range.first) : range.first;
  const int64_t last = range.last < 0 ? end + range.last : std::min(range.last, end - 1);
  if (first > last) return {};
  return {static_cast<uint64_t>(first), static_cast<uint64_t>(last - first + 1)};
}

std::optional<RowName> row_of_field(BytesView field) { return placed_row_of(RowTag::item, field); }

Part new_item(const RowName& name, const Writing& by, BytesView value) {
  Part part{.name = name};
  part.live.push_back(sibling(by.dot, by.hlc, value));
  part.subject = subject_of(name);
  return part;
}

Part remove_item(const KeyState& key, const RowName& name, const Row& row, const Dot& dot,
                 std::vector<Part>& journal) {
  const Live* shown = key.type() == Type::list ? register_of(row).winner : nullptr;
  for (const Live& l : row.live)
    if (shown == nullptr || l.value != shown->value)
      journal.push_back(journal_part(dot, kType.record(row, l)));
  return key.seen_item(name, row);
}

Delta overwrite_item(const KeyState& key, const Writing& by, const RowName& name, BytesView value) {
  Delta delta = key.begin_delta(by.dot);
  delta.contexts.push_back(key.clock());
  Part part = remove_item(key, name, key.get(name).value_or(Row()), by.dot, delta.parts);
  part.live.push_back(sibling(by.dot, by.hlc, value));
  part.subject = subject_of(name);
  delta.parts.push_back(std::move(part));
  sort_parts(delta.parts);
  return delta;
}

}  // namespace atolldb::crdt::lists
