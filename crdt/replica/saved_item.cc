#include "crdt/replica/saved_item.h"

#include <algorithm>
#include <map>
#include <span>
#include <tuple>
#include <utility>

#include "crdt/replica/extent_string.h"
#include "crdt/replica/list_versions.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/field_ttls.h"

namespace atolldb::crdt {
namespace {

// A total can include the sum of an earlier life whose TTL has been extended. That sum expires first. This
// function leaves exactly such sums in Live::earlier, with the expiry times that count.
void date_earlier_sums(const KeyState& key, const RowName& name, Row& row) {
  for (const Row stored = key.stored(name); const Live& whole : stored.live) {
    const auto is_it = [&whole](const Live& l) { return l.is_total() && l.dot == whole.dot; };
    const auto total = std::ranges::find_if(row.live, is_it);
    if (whole.earlier.empty() || total == row.live.end()) continue;
    total->earlier.clear();
    uint64_t end_ms = 0;
    for (EarlierSum sum : whole.earlier) {
      if (sum.counter <= row.baseline_of(whole.dot.actor).value_or(Baseline{}).counter) continue;
      const Live then{
          .dot = {whole.dot.actor, sum.counter}, .until_ms = sum.until_ms, .renewed_ms = sum.until_ms - 1};
      end_ms = std::max(end_ms, sum.by_field_ttl ? field_deadline(stored, whole, sum)
                                                 : key.lifetimes().expiry_of(name.tag, {}, then).of_key_ms);
      sum.until_ms = end_ms;
      if (end_ms < std::min(total->until_ms, total->field_until_ms)) total->earlier.push_back(sum);
    }
  }
}

// An equal start value, or bits that have survived a delete, can expire at another time than the rest of
// their family. The family then gets one value for each string that it will show.
void add_values_of_family(const KeyState& key, const Live& leader, std::vector<Live>& values) {
  std::map<uint64_t, const Live*> ends{{leader.until_ms, &leader}};
  for (const Live& l : key.string().live)
    if (are_of_one_family(l, leader)) ends.emplace(l.until_ms, &l);
  const bool has_rivals = !std::ranges::all_of(key.string().live, std::bind_front(are_of_one_family, leader));
  std::optional<std::tuple<std::vector<uint64_t>, std::vector<uint64_t>, uint64_t, Hlc>> previous;
  for (const auto& [end_ms, ending] : ends) {
    const KeyState family = family_until_end_of(key, *ending);
    const Live& head = *winning_head(family.string());
    const ExtentString string(family, head);
    const bool is_whole = string.base().layers().empty() && string.rootless_layers().empty();
    const std::tuple state(string.base().layers(), string.rootless_layers(),
                           is_whole ? reach_of(head) : string.length(), has_rivals ? head.hlc : Hlc());
    if (previous == state) {
      values.back().until_ms = end_ms;
      continue;
    }
    Live value = *ending;
    value.hlc = previous ? std::min(head.hlc, Hlc{values.back().hlc.value - 1}) : head.hlc;
    if (is_whole || string.length() <= kWholeStringBytesMax) {
      value.form = ValueForm::expanded;
      value.value = is_whole ? key.stored_string().find(head.dot)->value : string.bytes(0, string.length());
    }
    values.push_back(std::move(value));
    previous = state;
  }
}

Row string_row_to_save(const KeyState& key) {
  const std::vector<const Live*> heads = leading_heads(key.string());
  if (heads.empty()) return piece_type(Type::string).held(key, string_row());
  KeyState plain = key;
  std::erase_if(plain.string().live, std::mem_fn(&Live::is_head));
  Row row = piece_type(Type::string).held(plain, string_row());
  for (const Live* head : heads) add_values_of_family(key, *head, row.live);
  return row;
}

// Returns how many of the values one piece holds.
size_t values_of_first_piece(const KeyState& key, Type type, const std::vector<SavedValue>& values) {
  if (type == Type::stream || values.front().head || (type == Type::string && shows_bitmap(key))) return 1;
  size_t count = 1, bytes = values.front().value.size();
  for (; count < values.size() && count <= kSiblingsMax && !values[count].head; ++count) {
    bytes += values[count].value.size();
    if (bytes > kSiblingsBytesMax) break;
  }
  return count;
}

// Siblings that are written by separate requests keep their order only if their timestamps differ.
std::vector<uint64_t> descending_stamps(const std::vector<SavedValue>& values) {
  std::vector<uint64_t> stamps;
  stamps.reserve(values.size());
  for (const SavedValue& value : values)
    stamps.push_back(stamps.empty() ? value.stamp.value : std::min(value.stamp.value, stamps.back() - 1));
  return stamps;
}

PieceItem item_with_values(const SavedValues& all, std::span<SavedValue> values, Type type,
                           PieceExpiry implied) {
  PieceItem item{.name = all.name, .until_ms = implied.field_ms};
  const bool has_sums = std::ranges::any_of(values, &SavedValue::is_sum);
  // Explicit times also tell an item with siblings from one that an older format has saved without them.
  bool is_implied = values.size() == 1 || (!has_sums && implied.field_ms == 0);
  for (SavedValue& value : values) {
    const bool is_loser_of_string = type == Type::string && !item.values.empty();
    is_implied = is_implied && (is_loser_of_string || value.expiry == implied);
    if (type != Type::set)
      item.values.push_back(
          {std::move(value.value), value.stamp.value, is_loser_of_string ? value.expiry.key_ms : 0});
  }
  if (has_sums) item.context = all.context;
  if (is_implied) return item;
  for (const SavedValue& value : values) item.expiries.push_back(value.expiry);
  if (has_sums) item.expiries.insert(item.expiries.end(), all.of_totals.begin(), all.of_totals.end());
  return item;
}

}  // namespace

// Equal values are copies of one value, which lasts as long as any of them.
SavedValues PieceType::values_over_time(Row&& row, KeyView key) const {
  ItemContent content = content_of(Row(row), key);
  const bool has_losers = !content.hidden.empty();
  content.item.values.resize(1);
  std::ranges::stable_sort(content.hidden, std::greater(), &PieceValue::stamp);
  content.hidden.insert(content.hidden.begin(), std::move(content.item.values.front()));
  SavedValues out{.name = std::move(content.item.name)};
  for (PieceValue& value : content.hidden) {
    uint64_t until_ms = 0;
    for (const Live& l : row.live)
      if (!has_losers || l.value == value.value) until_ms = std::max(until_ms, l.until_ms);
    out.values.push_back({std::move(value.value), Hlc{value.stamp}, {to_piece_time(until_ms)}});
  }
  return out;
}

Row row_to_save(const KeyState& key, Type type, const RowName& name) {
  if (type != Type::string) {
    Row row = key.get(name).value_or(Row());
    if (key.replica().dated() && std::ranges::any_of(row.live, &Live::is_total))
      date_earlier_sums(key, name, row);
    return row;
  }
  Row row = string_row_to_save(key);
  if (key.altered())
    for (const HeldRow& total : key.totals()) date_earlier_sums(key, total.name, row);
  return row;
}

uint64_t deadline_to_save(const KeyState& key) {
  const Live* winner = winning_head(key.string());
  if (winner == nullptr || key.string().live.size() == 1) return key.deadline();
  std::vector<Live> values;
  add_values_of_family(key, *winner, values);
  return values.front().until_ms;
}

KeyState family_until_end_of(const KeyState& key, const Live& head) {
  KeyState family = key;
  std::erase_if(family.string().live,
                [&head](const Live& l) { return !are_of_one_family(l, head) || l.until_ms < head.until_ms; });
  return family;
}

SavedItem save_item(const KeyState& key, Type type, Row&& row, uint64_t until_ms) {
  const Live& first = row.live.front();
  if (row.live.size() == 1 && first.earlier.empty() && to_piece_time(first.until_ms) == until_ms)
    return {piece_type(type).content_of(std::move(row), key.name()).item};
  SavedValues all = piece_type(type).values_over_time(std::move(row), key.name());
  const std::span values(all.values);
  const size_t count = values_of_first_piece(key, type, all.values);
  SavedItem out{item_with_values(all, values.first(count), type, {until_ms, all.field_ms})};
  if (values.front().is_sum) out.item.values.front().stamp = 0;
  if (count == values.size()) return out;
  const std::vector<uint64_t> stamps = descending_stamps(all.values);
  for (size_t i = count; i < values.size(); ++i) {
    SavedValue& value = values[i];
    value.stamp = {stamps[i]};
    out.further.push_back({item_with_values(all, {&value, 1}, type, value.expiry), value.expiry, value.head});
  }
  return out;
}

bool has_further_sibling(const KeyState& key, Type type, Row row, Hlc stamp) {
  const SavedValues all = piece_type(type).values_over_time(std::move(row), key.name());
  return std::ranges::count(descending_stamps(all.values), stamp.value) > 0;
}

// A timer misses the items that had expired when it began. Only an older timer can keep such items alive.
std::optional<uint64_t> common_timer_of(const KeyState& key) {
  const Lifetimes& of_key = key.lifetimes();
  const Timer* first = nullptr;
  uint64_t until_ms = 0;
  for (const Timer& timer : of_key.timers()) {
    if (!timer.of_items || !of_key.is_in_force(timer)) continue;
    if (timer.is_closed()) return std::nullopt;
    if (first == nullptr) first = &timer;
    if (timer.since == first->since) until_ms = std::max(until_ms, timer.until_ms);
  }
  return until_ms == of_key.of_items() && !of_key.items_may_outlive() ? std::optional(until_ms)
                                                                      : std::nullopt;
}

bool is_described_by_items(const KeyState& key) {
  const Replica& replica = key.replica();
  if (key.has_value() && string_row_to_save(key).live.size() > 1) return false;
  if (!replica.dated()) return true;
  // A timer also reaches the items that no read shows.
  if (key.lifetimes().of_items())
    return key.hidden_types().empty() && (key.has_value() || common_timer_of(key)) &&
           (key.type() != Type::list || versions_of(key).size() < 2);
  return std::ranges::all_of(kCollections, [&](const Collection& one) {
    return one.type != key.type() || replica.counts().first_expiry(replica, key.prefix(), one.tag) == kNever;
  });
}

}  // namespace atolldb::crdt
