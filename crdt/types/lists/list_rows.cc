#include "crdt/types/lists/list_rows.h"

#include <algorithm>
#include <charconv>

#include "crdt/base/printable.h"
#include "crdt/replica/journal.h"
#include "crdt/rows/row_codec.h"
#include "crdt/types/registers/register_conflicts.h"

namespace atolldb::crdt::lists {

namespace {

// Finds the winning sibling without copying any value. Returns false if the row has no live dot.
bool read_winner(Item& item) {
  Reader reader(item.row);
  skip_to_live(reader);
  const size_t fields = reader.array();
  for (size_t i = 0; i < fields; i += 3) {
    const Dot dot = read_dot(reader);
    const Hlc hlc{reader.uint()};
    const BytesView value = reader.bin();
    if (hlc < item.hlc) continue;  // The dots ascend, so the last of equal timestamps wins.
    item.dot = dot;
    item.hlc = hlc;
    item.value = value;
  }
  ensure(reader.ok(), "the store hands out rows as they were put");
  return fields > 0;
}

auto over_live_items(const std::function<bool(const Item&)>& visit) {
  return [&visit](BytesView row_key, BytesView row) {
    Item item{.name = name_in(row_key), .row = row};
    return !read_winner(item) || visit(item);
  };
}

}  // namespace

void walk(const KeyRows& key, End from, const std::function<bool(const Item&)>& visit) {
  if (from == End::left) return walk_behind(key, {}, visit);
  key.walk_items_back(RowTag::item, over_live_items(visit));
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

Bytes field_of(BytesView subject) { return hex_digits_of(subject); }

std::optional<RowName> row_of_field(BytesView field) {
  RowName name{RowTag::item, {}};
  if (field.size() != 2 * name.id.size()) return std::nullopt;
  for (size_t i = 0; i < name.id.size(); ++i) {
    uint8_t byte = 0;
    std::from_chars(field.data() + 2 * i, field.data() + 2 * i + 2, byte, 16);
    name.id[i] = static_cast<char>(byte);
  }
  return field_of(subject_of(name)) == field ? std::optional(name) : std::nullopt;
}

JournalRecord item_record(const Live& l, BytesView subject) {
  JournalRecord record = record_of(l, std::vector<Live>());
  record.row = RowTag::item;
  record.field = field_of(subject);
  return record;
}

Part remove_item(const KeyState& key, const RowName& name, const Row& row, const Dot& dot,
                 std::vector<Part>& journal) {
  const Live* shown = key.type() == Type::list ? register_of(row).winner : nullptr;
  for (const Live& l : row.live)
    if (&l != shown) journal.push_back(journal_part(dot, item_record(l, row.subject)));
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
