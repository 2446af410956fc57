#include "crdt/replica/extent_string.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <tuple>

#include "crdt/base/canary.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {
namespace {

constexpr size_t kSlotsReadAtOnceMax = 64;

bool is_earlier_sibling(const Live& a, const Live& b) {
  return std::tie(a.hlc, a.dot) < std::tie(b.hlc, b.dot);
}

Row row_of_slot_item(uint64_t slot, Live&& value) {
  const RowId id = extent_row(0, slot).id;
  Row row{.subject = Bytes(id.data(), id.size())};
  row.live.push_back(std::move(value));
  return row;
}

Row row_of_extent_item(const ExtentSlot& slot, uint64_t length) {
  const BitPlane bits = slot.bits(length);
  return bits.is_zero() ? Row() : row_of_slot_item(slot.number, {.value = bits.pack()});
}

}  // namespace

void ExtentSlot::add(const RowName& row, const Live& value) {
  Extent extent = Extent::decode(value.value);
  if (number == kTailSlot && canary("longest_append_wins")) extent.line = {};
  auto at = std::ranges::find_if(versions,
                                 [&](const Version& one) { return !one.extent.line.wins_over(extent.line); });
  if (at == versions.end() || at->extent.line != extent.line)
    at = versions.insert(at, {std::move(extent), value.dot, value.hlc, {}});
  else if (!canary("extents_not_joined"))
    at->extent.join(extent);
  if (std::tie(at->hlc, at->dot) < std::tie(value.hlc, value.dot))
    std::tie(at->hlc, at->dot) = std::tie(value.hlc, value.dot);
  at->values.emplace_back(row, value.dot);
  // Every other value of the first line includes the original bytes, so a later join does not miss them.
  if (versions.size() < 2 || !versions.back().extent.is_original()) return;
  std::ranges::copy(versions.back().values, std::back_inserter(versions.front().values));
  versions.pop_back();
}

BitPlane ExtentSlot::bits(uint64_t length) const {
  if (versions.empty() || length <= offset_of_slot(number)) return {};
  BitPlane plane = versions.front().extent.bits();
  uint64_t filled = std::max(end(), offset_of_slot(number));
  for (size_t i = 1; i < versions.size() && filled < offset_of_slot(number + 1); ++i) {
    const size_t at = filled - offset_of_slot(number);
    versions[i].extent.bits().bytes().copy(plane.data() + at, kExtentBytes - at, at);
    filled = std::max(filled, versions[i].extent.end);
  }
  std::fill(plane.data() + std::min<uint64_t>(kExtentBytes, length - offset_of_slot(number)),
            plane.data() + kExtentBytes, '\0');
  return plane;
}

const Live* winning_head(const Row& string) {
  const auto winner = std::ranges::max_element(string.live, is_earlier_sibling);
  return winner != string.live.end() && winner->is_head() ? &*winner : nullptr;
}

std::vector<const Live*> leading_heads(const Row& string) {
  std::vector<const Live*> heads;
  for (const Live& l : string.live) {
    const auto beats_it = [&l](const Live& other) {
      return are_of_one_family(l, other) && is_earlier_sibling(l, other);
    };
    if (l.is_head() && std::ranges::none_of(string.live, beats_it)) heads.push_back(&l);
  }
  return heads;
}

ExtentString::ExtentString(const KeyState& key, const Live& head) : key_(&key) {
  for (const Live& other : key.string().live) {
    if (!are_of_one_family(head, other) || (other.dot != head.dot && canary("layer_of_winner_alone")))
      continue;
    std::ranges::copy(layers_of(other), std::back_inserter(layers_));
    if (!canary("bit_overtakes_its_room")) reach_of_heads_ = std::max(reach_of_heads_, reach_of(other));
  }
  std::ranges::sort(layers_);
  layers_.erase(std::unique(layers_.begin(), layers_.end()), layers_.end());
}

std::optional<ExtentString> ExtentString::shown_by(const KeyState& key) {
  const Live* head = winning_head(key.string());
  return head != nullptr ? std::optional(ExtentString(key, *head)) : std::nullopt;
}

// The bytes between the reach and the tail were appended, so every extent there must be full. The writer of a
// lone tail has made sure of that, or has flagged its tail. A tail names only the tails that it replaces, so
// its row retains a context exactly while an earlier tail is in flight.
const ExtentString::Measures& ExtentString::measures() const {
  if (measures_) return *measures_;
  ExtentSlot tail{kTailSlot};
  std::set<Dot> writers;
  DotSet missing;
  for (const uint64_t layer : layers_) {
    const Row row = key_->get(extent_row(layer, kTailSlot)).value_or(Row());
    if (!row.context.empty()) missing.join(minus(row.context, key_->clock()));
    for (const Live& value : row.live) {
      tail.add(extent_row(layer, kTailSlot), value);
      writers.insert(value.dot);
    }
  }
  demote_deleted(tail);
  const ExtentSlot padded = slot(kReachSlot);
  const uint64_t reach = std::max(padded.end(), reach_of_heads_);
  uint64_t end = tail.end();
  const auto lacks_root = [this](uint64_t layer) { return !root_of_layer(*key_, layer); };
  if (end > reach && !canary("gap_reads_as_zeros") &&
      (!missing.empty() || writers.size() > 1 || !tail.versions.front().extent.bits().is_zero() ||
       (layers_.size() > 1 && std::ranges::any_of(layers_, lacks_root)))) {
    uint64_t from = end - std::min<uint64_t>(end, kValueBytesMax);
    for (const ExtentSlot::Version& version : tail.versions) from = std::min(from, version.extent.end);
    end = first_gap(std::max(from, reach), end);
  }
  const auto has_first_reach = [&](uint64_t layer) {
    return padded.versions.empty() ||
           root_of_layer(*key_, layer).value_or(Live()).dot == padded.versions.front().dot;
  };
  const bool is_early = !key_->replica().lost_tails().covers(missing);
  return measures_.emplace(Measures{std::max(reach, end), !writers.empty(), end < tail.end(),
                                    is_early && std::ranges::none_of(layers_, has_first_reach)});
}

DotSet Replica::awaited_tails(const DotSet& among) const {
  DotSet awaited;
  if (canary("lost_tail_awaited")) return awaited;
  Bytes bytes;
  for (const auto& waiting : waiting_.rows()) {
    const RowName name = name_in(waiting.first);
    if (name.tag != RowTag::extent || slot_in(name.id) != kTailSlot || !rows_.get(waiting.first, bytes))
      continue;
    const Row row = decode_stored(name, bytes);
    if (!row.live.empty() &&
        std::ranges::all_of(row.live, [&among](const Live& l) { return among.contains(l.dot); }))
      awaited.join(minus(minus(row.context, clock_), lost_tails_));
  }
  return awaited;
}

uint64_t ExtentString::first_gap(uint64_t from, uint64_t to) const {
  walk(slot_at(from), slot_at(to - 1), [&from](const ExtentSlot& one) {
    if (one.number != slot_at(from)) return false;
    from = std::max(from, one.end());
    return true;
  });
  return std::min(from, to);
}

Status ExtentString::check_arrived() const {
  if (!measures().awaits_bytes || canary("padding_hides_change")) return ok();
  return {Errc::unavailable,
          "an earlier change of the string is still on its way from another region; try again soon"};
}

// The change through which a string survives a delete must win against the deleted changes.
void ExtentString::demote_deleted(ExtentSlot& slot) const {
  if (slot.versions.size() < 2 || canary("deleted_line_wins")) return;
  if (!deletes_) {
    std::vector<DotSet>& all = deletes_.emplace();
    for (const uint64_t layer : layers_)
      std::ranges::move(deletes_of_layer(*key_, layer), std::back_inserter(all));
  }
  std::ranges::stable_sort(slot.versions, {}, [this](const ExtentSlot::Version& version) {
    return std::ranges::count_if(*deletes_, [&](const DotSet& seen) { return seen.contains(version.dot); });
  });
}

ExtentSlot ExtentString::slot(uint64_t number) const {
  ExtentSlot merged{number};
  for (const uint64_t layer : layers_)
    if (const std::optional<Row> row = key_->get(extent_row(layer, number)))
      for (const Live& value : row->live) merged.add(extent_row(layer, number), value);
  demote_deleted(merged);
  return merged;
}

// Walks cannot be nested, so each round reads a few rows of every layer.
void ExtentString::walk(uint64_t first, uint64_t last,
                        const std::function<bool(const ExtentSlot&)>& visit) const {
  for (size_t at_once = 2; first <= last; at_once = std::min(2 * at_once, kSlotsReadAtOnceMax)) {
    std::map<uint64_t, ExtentSlot> slots;
    uint64_t complete = last;
    for (const uint64_t layer : layers_) {
      size_t left = at_once;
      const auto add = [&](BytesView row_key, BytesView bytes) {
        const RowName name = name_in(row_key);
        const uint64_t number = slot_in(name.id);
        for (const Row row = decode_stored(name, bytes); const Live& value : row.live)
          slots.try_emplace(number, ExtentSlot{number}).first->second.add(name, value);
        if (--left == 0) complete = number;
        return left > 0;
      };
      key_->walk_items_between(RowTag::extent, extent_row(layer, first).id, extent_row(layer, complete).id,
                               false, std::cref(add));
    }
    for (auto& [number, merged] : slots) {
      demote_deleted(merged);
      if (number <= complete && !visit(merged)) return;
    }
    first = complete + 1;
  }
}

// The last extent can have surplus bytes, too.
void ExtentString::walk_surplus(const std::function<bool(const ExtentSlot&)>& visit) const {
  walk(slot_at(length()), kLastSlot, [&](const ExtentSlot& one) {
    const bool is_surplus = offset_of_slot(one.number) >= length() ||
                            (one.end() > length() && one.bits(length()).words != one.bits().words);
    return !is_surplus || visit(one);
  });
}

bool ExtentString::has_surplus() const {
  bool found = false;
  walk_surplus([&found](const ExtentSlot&) { return !(found = true); });
  return found;
}

Bytes ExtentString::bytes(uint64_t offset, uint64_t count) const {
  if (count == 0 || offset >= length()) return {};
  Bytes out(std::min(count, length() - offset), '\0');
  walk(slot_at(offset), slot_at(offset + out.size() - 1), [&](const ExtentSlot& one) {
    const uint64_t begin = offset_of_slot(one.number), from = std::max(begin, offset);
    one.bits().bytes().copy(&out[from - offset], out.size() - (from - offset), from - begin);
    return true;
  });
  return out;
}

KeyState with_expanded_heads(const KeyState& key, uint64_t bytes_max) {
  KeyState expanded = key;
  std::erase_if(expanded.string().live, std::mem_fn(&Live::is_head));
  for (const Live* head : leading_heads(key.string())) {
    const ExtentString string(key, *head);
    const bool wins = head == winning_head(key.string());
    if (!wins && string.length() > kValueBytesMax) continue;
    Live value = *head;
    value.form = ValueForm::expanded;
    value.value =
        string.bytes(0, wins && string.length() > bytes_max ? kWholeStringBytesMax : kValueBytesMax);
    insert_sorted(expanded.string().live, std::move(value));
  }
  return expanded;
}

bool fits_one_value(const KeyState& key) {
  const std::optional<ExtentString> string = ExtentString::shown_by(key);
  return string && string->length() <= kValueBytesMax;
}

Type dumped_type(const KeyState& key) {
  const std::optional<ExtentString> string = ExtentString::shown_by(key);
  return string && string->length() > kWholeStringBytesMax ? Type::extents : key.type();
}

Row extent_item_row(const KeyState& key, uint64_t slot) {
  const Live& head = *winning_head(key.string());
  const ExtentString string(key, head);
  if (slot != kReachSlot) return row_of_extent_item(string.slot(slot), string.length());
  return row_of_slot_item(slot, {.hlc = head.hlc, .value = std::to_string(string.length())});
}

void walk_extent_items(const KeyState& key, uint64_t first,
                       const std::function<bool(const RowName&, Row&&)>& visit) {
  if (first == kReachSlot && !visit(extent_row(0, first), extent_item_row(key, first))) return;
  const ExtentString string(key, *winning_head(key.string()));
  string.walk(std::max(first, kFirstExtentSlot), slot_at(string.length()), [&](const ExtentSlot& slot) {
    return visit(extent_row(0, slot.number), row_of_extent_item(slot, string.length()));
  });
}

}  // namespace atolldb::crdt
