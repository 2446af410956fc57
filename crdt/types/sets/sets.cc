#include "crdt/types/sets/sets.h"

#include <algorithm>
#include <numeric>
#include <span>

#include "crdt/base/big_endian.h"
#include "crdt/base/size_limits.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

RowName element_row(BytesView element) { return {RowTag::element, hashed_id(element)}; }

namespace sets {

namespace {

struct Element {
  RowName name;
  BytesView bytes;
};

// Ids are hashes, so their first bits distribute many elements evenly over buckets that are quick to sort.
void sort_by_name(std::vector<Element>& elements) {
  constexpr size_t kBucketBits = 12, kBuckets = size_t{1} << kBucketBits;
  // Comparing numbers first saves a call of memcmp for nearly every pair.
  const auto first_half = [](const Element& one) { return read_big_endian({one.name.id.data(), 8}); };
  const auto is_before = [&](const Element& a, const Element& b) {
    return first_half(a) != first_half(b) ? first_half(a) < first_half(b) : a.name < b.name;
  };
  if (elements.size() < kBuckets) return std::sort(elements.begin(), elements.end(), is_before);
  const auto bucket_of = [&](const Element& one) { return first_half(one) >> (64 - kBucketBits); };
  std::vector<size_t> ends(kBuckets), filled(kBuckets);
  for (const Element& element : elements) ++ends[bucket_of(element)];
  std::exclusive_scan(ends.begin(), ends.end(), filled.begin(), size_t{0});
  std::partial_sum(ends.begin(), ends.end(), ends.begin());
  size_t begin = 0;
  for (size_t bucket = 0; bucket < kBuckets; begin = ends[bucket++]) {
    while (filled[bucket] < ends[bucket]) {
      Element& next = elements[filled[bucket]];
      std::swap(next, elements[filled[bucket_of(next)]++]);
    }
    std::ranges::sort(std::span(elements).subspan(begin, ends[bucket] - begin), is_before);
  }
}

// Sorts the elements into row order, and removes duplicates.
std::vector<Element> in_row_order(const std::vector<BytesView>& elements) {
  std::vector<Element> out;
  out.reserve(elements.size());
  for (const BytesView element : elements) out.push_back({element_row(element), element});
  sort_by_name(out);
  const auto same = [](const Element& a, const Element& b) { return a.name == b.name; };
  out.erase(std::unique(out.begin(), out.end(), same), out.end());
  return out;
}

// An element that exists is added again, because the addition must survive a removal that has not seen it.
// Returns whether the element is new.
bool add_element(const KeyState& key, const Element& element, const Dot& dot, Delta& delta) {
  const Row row = key.get(element.name).value_or(Row{});
  Part part = key.seen_item(element.name, row);
  part.live.push_back({.dot = dot});
  part.subject = element.bytes;
  delta.parts.push_back(std::move(part));
  return row.live.empty();
}

bool is_of_element(const Part& part) { return part.name.tag == RowTag::element; }

}  // namespace

Result<bool> contains(Replica& replica, KeyView name, BytesView element) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(Type::set)) return wrong_type();
  const std::optional<Row> row = key.get(element_row(element));
  return row && !row->live.empty();
}

Result<uint64_t> count(Replica& replica, KeyView name) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(Type::set)) return wrong_type();
  return key.count_items(RowTag::element);
}

Result<Members> members(Replica& replica, KeyView name, BytesView after, size_t limit, size_t bytes_max) {
  if (Status checked = check_key(name); !checked) return checked.error();
  if (Status checked = check_position(Type::set, after); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(Type::set)) return wrong_type();
  Members out;
  Bytes last;
  size_t size = 0;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const RowName item = name_in(row_key);
    Row row = decode_stored(item, bytes);
    if (row.live.empty()) return true;
    if ((out.elements.size() >= limit || size >= bytes_max) && may_end_page(last, item)) {
      out.next = last;
      return false;
    }
    size += row.subject.size();
    out.elements.push_back(std::move(row.subject));
    last.assign(item.id.data(), item.id.size());
    return true;
  };
  key.walk_items(RowTag::element, after, std::cref(visit));
  return out;
}

Result<Mutation> add(Replica& replica, KeyView name, const std::vector<BytesView>& elements, const Dot& dot,
                     Hlc) {
  if (Status checked = check_key(name); !checked) return checked.error();
  if (Status checked = check_items("an element", elements); !checked) return checked.error();
  KeyState key(replica, name, KeyState::to_write);
  if (key.is_other_than(Type::set)) return wrong_type();
  if (elements.empty()) return Mutation{};
  Delta delta = key.begin_delta(dot);
  delta.contexts.push_back(key.clock());
  int64_t added = 0;
  for (const Element& element : in_row_order(elements))
    added += add_element(key, element, dot, delta) ? 1 : 0;
  replica.remember(std::move(key));
  return Mutation{std::move(delta), added, {}};
}

Result<Mutation> remove(Replica& replica, KeyView name, const std::vector<BytesView>& elements,
                        const Dot& dot, Hlc) {
  if (Status checked = check_key(name); !checked) return checked.error();
  if (Status checked = check_items("an element", elements); !checked) return checked.error();
  KeyState key(replica, name, KeyState::to_write);
  if (key.is_other_than(Type::set)) return wrong_type();
  Delta delta = key.begin_delta(dot);
  int64_t removed = 0;
  for (const Element& element : in_row_order(elements)) {
    // An expired member is removed, too, because another region may have extended its TTL.
    const std::optional<Row> row = key.get(element.name);
    if (!row || (row->live.empty() && !key.has_item_at_any_time(element.name))) continue;
    removed += row->live.empty() ? 0 : 1;
    delta.parts.push_back(key.seen_item(element.name, *row));
  }
  if (delta.parts.empty()) return Mutation{};
  delta.contexts.push_back(key.clock());
  replica.remember(std::move(key));
  return Mutation{.delta = std::move(delta), .count = removed, .is_change = removed > 0};
}

Result<Mutation> replace(Replica& replica, KeyView name, const std::vector<BytesView>& elements,
                         const Dot& dot, Hlc hlc, size_t parts_max) {
  if (Status checked = check_items("an element", elements); !checked) return checked.error();
  if (elements.empty()) return replica.del(name, dot, hlc);
  if (Status checked = check_key(name); !checked) return checked.error();
  const std::vector<Element> sorted = in_row_order(elements);
  if (sorted.size() > limit_of(SizeLimit::stored_members, kStoredMembersMax))
    return {Errc::too_large, "a set of " + std::to_string(sorted.size()) + " members, at most " +
                                 std::to_string(kStoredMembersMax) +
                                 " can be stored at once: delete the key and add them in parts"};
  KeyState key(replica, name, KeyState::to_write);
  Delta delta = key.remove_value(dot);
  if (!key.clear_within_limit(dot, delta)) return needs_portions();
  std::erase_if(delta.parts, [&](const Part& part) {
    return std::ranges::binary_search(sorted, part.name, {}, &Element::name);
  });
  // Where the clock covers all rows, every element's part is the same but for the element.
  const bool in_outline = sorted.size() > parts_max && replica.has_only_covered_rows(name) &&
                          std::ranges::none_of(delta.parts, is_of_element);
  if (in_outline) {
    add_element(key, sorted.front(), dot, delta);
    delta.omitted = sorted.size() - 1;
    delta.more_elements.reserve(delta.omitted);
    for (size_t i = 1; i < sorted.size(); ++i) delta.more_elements.push_back(sorted[i].bytes);
  } else {
    for (const Element& element : sorted) add_element(key, element, dot, delta);
  }
  sort_parts(delta.parts);
  replica.remember(std::move(key));
  return Mutation{std::move(delta), static_cast<int64_t>(sorted.size()), {}};
}

}  // namespace sets

}  // namespace atolldb::crdt
