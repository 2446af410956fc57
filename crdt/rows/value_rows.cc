#include "crdt/rows/value_rows.h"

#include <algorithm>

#include "crdt/base/own_keys.h"
#include "crdt/rows/long_keys.h"
#include "crdt/rows/outline.h"
#include "crdt/rows/row_codec.h"

namespace atolldb::crdt {

namespace {

constexpr bool is_value_tag(RowTag tag) {
  return tag != RowTag::header && tag != RowTag::journal && tag != RowTag::extent;
}
static_assert(kLastRowTag == RowTag::extent, "all rows with values lie before the extents");

class ValueSearch {
 public:
  ValueSearch(Rows& rows, BytesView prefix, const RowFilter& is_ignored)
      : rows_(rows), prefix_(prefix), is_ignored_(is_ignored) {}

  // One seek decides for most keys. Many journal records, or many items without values, end that walk.
  bool in_all_rows(BytesView first_item) {
    constexpr size_t kPassedItemsMax = 8;
    size_t passed = 0;
    bool is_cut_short = false;
    const auto visit = [&](BytesView key, BytesView bytes) {
      const RowName name = name_in(key);
      if (name.tag == RowTag::extent || finds(name, bytes)) return false;
      is_cut_short = name.tag > RowTag::total && ++passed == kPassedItemsMax;
      return !is_cut_short;
    };
    rows_.walk_summaries(prefix_, first_item.empty() ? key_end(prefix_) : items_begin(prefix_),
                         std::cref(visit));
    if (!first_item.empty()) return is_found_ || in_items(first_item);
    return is_found_ || (is_cut_short && in_items(items_begin(prefix_)));
  }

  bool in_items(BytesView from) {
    const auto visit = [this](BytesView key, BytesView bytes) { return !finds(name_in(key), bytes); };
    if (static_cast<RowTag>(from[prefix_.size()]) < RowTag::journal)
      rows_.walk_live(prefix_, from, tag_begin(prefix_, RowTag::journal), std::cref(visit));
    if (is_found_) return true;
    const Bytes behind_journal = tag_begin(prefix_, RowTag::field), end = tag_begin(prefix_, RowTag::extent);
    if (from < end)
      rows_.walk_live(prefix_, std::max<BytesView>(from, behind_journal), end, std::cref(visit));
    return is_found_;
  }

 private:
  bool finds(const RowName& name, BytesView bytes) {
    return is_found_ = holds_value(name, bytes) && !(is_ignored_ && is_ignored_(name));
  }

  Rows& rows_;
  const BytesView prefix_;
  const RowFilter& is_ignored_;
  bool is_found_ = false;
};

}  // namespace

bool holds_value(RowTag tag, const Row& row) {
  const auto is_value = [](const Live& l) { return !l.superseded && !l.is_field_timer; };
  return is_value_tag(tag) && std::ranges::any_of(row.live, is_value);
}

bool holds_value(const RowName& name, BytesView stored) {
  if (!is_value_tag(name.tag)) return false;
  if (is_summary(stored)) return true;
  if (!holds_live(stored)) return false;
  return lone_deadline_of(stored) != 0 || holds_value(name.tag, decode_stored(name, stored));
}

bool has_value_row(Rows& rows, BytesView prefix, const RowFilter& is_ignored, BytesView hint,
                   BytesView first_item) {
  ValueSearch search(rows, prefix, is_ignored);
  return (!hint.empty() && search.in_items(hint)) || search.in_all_rows(first_item);
}

std::optional<uint8_t> counter_of(Rows& rows, BytesView prefix, KeyView key) {
  const auto counter = [](KeyView name) -> std::optional<uint8_t> {
    if (is_own(name)) return std::nullopt;
    return has_record_shape(name) ? kUnmarkedRecords : name.database();
  };
  if (!is_of_long_key(prefix)) return counter(key_in(prefix));
  if (is_long(key)) return counter(key);
  const std::optional<Key> name = find_key(rows, prefix);
  return name ? counter(*name) : key_in(prefix).database();
}

}  // namespace atolldb::crdt
