#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/base/size_limits.h"
#include "crdt/types/lists/list_rows.h"

namespace atolldb::crdt::lists {

namespace {
// A cursor is the id of the last item that was returned, and the number of items that are still wanted.
constexpr size_t kListCursorBytes = sizeof(RowId) + sizeof(uint64_t);
}  // namespace

Result<uint64_t> count(Replica& replica, KeyView name) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(Type::list)) return wrong_type();
  return key.count_items(RowTag::item);
}

Result<std::optional<Bytes>> get(Replica& replica, KeyView name, int64_t index) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(Type::list)) return wrong_type();
  const std::optional<RowName> item = row_at(key, index);
  const std::optional<Row> row = item ? key.get(*item) : std::nullopt;
  return row ? std::optional(register_of(*row).winner->value) : std::nullopt;
}

Result<Siblings> siblings(Replica& replica, KeyView name, BytesView field) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(Type::list)) return wrong_type();
  const std::optional<RowName> item = row_of_field(field);
  Row row = item ? key.get(*item).value_or(Row()) : Row();
  return siblings_of(std::move(row.live), std::nullopt);
}

Result<Page> page(Replica& replica, KeyView name, const Range& range, BytesView cursor, size_t limit,
                  bool prefers_whole) {
  if (Status checked = check_key(name); !checked) return checked.error();
  if (!cursor.empty() && cursor.size() != kListCursorBytes)
    return {Errc::invalid, "a cursor in a list has 24 bytes, this one " + std::to_string(cursor.size())};
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(Type::list)) return wrong_type();
  Page out{.length = key.count_items(RowTag::item)};
  const Span span = span_of(range, out.length);
  Bytes after(cursor.substr(0, sizeof(RowId)));
  uint64_t wanted = cursor.empty() ? span.size : read_big_endian(cursor.substr(sizeof(RowId)));
  if (wanted == 0) return out;
  if (prefers_whole && cursor.empty() && wanted > limit) limit = 1;
  if (cursor.empty() && span.first > 0)
    if (const auto before = row_at(key, static_cast<int64_t>(span.first) - 1)) after = subject_of(*before);
  size_t bytes = 0;
  walk_behind(key, after, [&](const Item& item) {
    bytes += out.items.emplace_back(item.value).size();
    if (--wanted == 0) return false;
    if (out.items.size() < std::min(limit, kReturnedMax) && bytes < kPageBytes) return true;
    out.next = subject_of(item.name);
    atolldb::append_big_endian(out.next, wanted);
    return false;
  });
  return out;
}

Result<std::vector<uint64_t>> find(Replica& replica, KeyView name, BytesView value, const Search& search) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(Type::list)) return wrong_type();
  const uint64_t last = search.from == End::right ? key.count_items(RowTag::item) - 1 : 0;
  std::vector<uint64_t> indexes;
  uint64_t passed = 0, matches = 0;
  walk(key, search.from, [&](const Item& item) {
    if (item.value == value && matches++ >= search.skipped)
      indexes.push_back(search.from == End::right ? last - passed : passed);
    return ++passed < search.compared && indexes.size() < search.wanted && indexes.size() <= kItemsMax;
  });
  if (indexes.size() <= limit_of(SizeLimit::search_results, kItemsMax)) return indexes;
  return {Errc::too_large, "more than " + std::to_string(kItemsMax) + " items match; ask for fewer at once"};
}

}  // namespace atolldb::crdt::lists
