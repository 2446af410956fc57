#include "crdt/replica/extent_layers.h"

#include <algorithm>
#include <map>
#include <set>

#include "crdt/base/canary.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {
namespace {

using MarkState = LayerMark::State;

constexpr size_t kDeletesOfLayerMax = 4, kItemsBesideLayersMax = 10'000, kExtentsOfPortion = 500;
constexpr uint64_t kLookAtMarksMs = 1'000;

bool any_head_names(const std::vector<Live>& siblings, uint64_t layer) {
  return std::ranges::any_of(siblings, [layer](const Live& l) { return names_layer(l, layer); });
}

Part removal_of_row(const KeyRows& key, const RowName& name) {
  Part part{.name = name};
  for (const Row row = key.stored(name); const Live& l : row.live) part.extra.insert(l.dot);
  return part;
}

// A version vector covers the earlier ones, so one record can replace them all.
Part record_of_delete(const KeyRows& key, uint64_t layer, const Dot& dot) {
  Bytes seen;
  Writer writer(seen);
  write(writer, key.clock());
  Part part = part_with_value(deletes_row(layer), {.dot = dot, .value = std::move(seen)});
  const Row earlier = key.stored(part.name);
  for (const Live& l : earlier.live)
    if (earlier.live.size() >= kDeletesOfLayerMax || (key.replica().is_copy() && l.dot.actor == dot.actor))
      part.extra.insert(l.dot);
  return part;
}

void retire_these(const KeyState& key, const std::set<uint64_t>& layers, Delta& delta) {
  const std::vector<LayerMark> marks = marks_of(key);
  for (const uint64_t layer : layers) {
    const auto old = std::ranges::find(marks, layer, &LayerMark::layer);
    LayerMark mark{.layer = layer};
    if (old != marks.end())
      mark = {.layer = layer, .state = std::max(mark.state, old->state), .dots = old->dots};
    delta.parts.push_back(mark.rewritten(delta.dot()));
    delta.parts.push_back(record_of_delete(key, layer, delta.dot()));
  }
  for (const Live* head : leading_heads(key.string()))
    if (layers.contains(layers_of(*head).front())) journal_losses_of(key, *head, delta);
}

// The layers that one update has retired count as one string. The oldest string comes first.
std::vector<std::vector<uint64_t>> retired_strings(const KeyState& key, const std::vector<LayerMark>& marks) {
  std::map<Dot, std::pair<Bytes, std::vector<uint64_t>>> by_update;
  for (const LayerMark& mark : marks) {
    if (mark.state != MarkState::retired || any_head_names(key.string().live, mark.layer)) continue;
    const DotSet::Entry& first = mark.dots.entries().front();
    auto& [begun, layers] = by_update[{first.actor, first.last()}];
    begun = std::max(begun, root_of_layer(key, mark.layer).value_or(Live()).value);
    layers.push_back(mark.layer);
  }
  std::set<std::pair<Bytes, std::vector<uint64_t>>> by_age;
  for (const auto& one : by_update) by_age.insert(one.second);
  std::vector<std::vector<uint64_t>> strings;
  strings.reserve(by_age.size());
  for (const auto& one : by_age) strings.push_back(one.second);
  return strings;
}

std::set<uint64_t> layers_beyond_bound(const KeyState& key, const std::vector<LayerMark>& marks) {
  std::set<uint64_t> layers;
  if (canary("retired_layers_unbounded")) return layers;
  const auto strings = retired_strings(key, marks);
  for (size_t i = kRetiredStringsKept; i + kRetiredStringsKept < strings.size(); ++i)
    layers.insert(strings[i].begin(), strings[i].end());
  return layers;
}

// The portion journals the changes that no delete had seen, and everything that a rootless head has left.
void remove_portion(const KeyState& key, LayerMark mark, uint64_t now_ms, Delta& delta) {
  const bool has_head = any_head_names(key.rootless_heads(), mark.layer);
  const bool is_unused = !has_head && (mark.state == MarkState::staged || mark.state == MarkState::abandoned);
  DotSet deleted;
  if (!has_head)
    for (const DotSet& seen : deletes_of_layer(key, mark.layer)) deleted.join(seen);
  std::vector<ExtentLoss> losses;
  uint64_t until_ms = now_ms + kExpiryRecordMs;
  size_t left = kExtentsOfPortion;
  ExtentString(key, std::vector{mark.layer}).walk(kReachSlot, kLastSlot, [&](const ExtentSlot& slot) {
    Part& part = delta.parts.emplace_back(Part{.name = extent_row(mark.layer, slot.number)});
    size_t rank = 0;
    for (const ExtentSlot::Version& version : slot.versions) {
      DotSet dots;
      for (const auto& value : version.values) dots.insert(value.second);
      part.extra.join(dots);
      if (is_unused || slot.number < kFirstExtentSlot || deleted.covers(dots)) continue;
      if (rank == losses.size()) losses.emplace_back();
      losses[rank++].add(slot.number, version);
      until_ms = std::max(until_ms, version.extent.until_ms);
    }
    return --left > 0;
  });
  if (!canary("unseen_extents_collected"))
    for (const ExtentLoss& loss : losses) loss.journal(delta, until_ms);
  delta.parts.push_back(removal_of_row(key, root_row(mark.layer)));
  mark.state = is_unused ? MarkState::abandoned : MarkState::dropped;
  mark.due_ms = kMarkDueAtOnce;
  delta.parts.push_back(left == 0 ? mark.rewritten(delta.dot()) : mark.removal());
  if (left == 0) return;
  delta.parts.push_back(removal_of_row(key, deletes_row(mark.layer)));
  for (const Live& head : key.rootless_heads())
    if (names_layer(head, mark.layer))
      delta.parts.emplace_back(Part{.name = string_row()}).extra.insert(head.dot);
}

}  // namespace

// -- Rows

Part part_with_value(const RowName& row, Live&& value) {
  Part part{.name = row, .subject = Bytes(row.id.data(), row.id.size())};
  part.live.push_back(std::move(value));
  return part;
}

Part LayerMark::rewritten(const Dot& dot) const {
  Bytes value(1, static_cast<char>(state));
  append_big_endian(value, restore);
  append_big_endian(value, items);
  Part part = part_with_value(mark_row(layer), {.dot = dot, .value = std::move(value), .until_ms = due_ms});
  part.extra = dots;
  return part;
}

// The walk reads the stored rows, because marks look expired.
std::vector<LayerMark> marks_of(const KeyRows& key) {
  std::vector<LayerMark> marks;
  const auto visit = [&](BytesView at, BytesView bytes) {
    const RowName name = name_in(at);
    Row row = decode_stored(name, bytes);
    key.replica().sweeps().strip(key.prefix(), name, row);
    if (row.live.empty()) return true;
    Live& highest = *std::ranges::max_element(row.live, {}, &Live::value);
    highest.value.resize(1 + 2 * sizeof(uint64_t));
    const BytesView value = highest.value;
    marks.push_back({slot_in(name.id), static_cast<MarkState>(value.front()), highest.until_ms,
                     read_big_endian(value.substr(1, 8)), read_big_endian(value.substr(9))});
    for (const Live& l : row.live) marks.back().dots.insert(l.dot);
    return true;
  };
  key.replica().rows().walk(row_key(key.prefix(), mark_row(0)), row_key(key.prefix(), root_row(0)),
                            std::cref(visit));
  return marks;
}

std::vector<uint64_t> stored_layers(const KeyRows& key) {
  std::vector<uint64_t> layers;
  const auto visit = [&layers](BytesView at, BytesView row) {
    if (holds_live(row)) layers.push_back(layer_in(name_in(at).id));
    return !holds_live(row);
  };
  for (size_t searches = 0; searches == layers.size(); ++searches) {
    const RowId after = extent_row(layers.empty() ? kFirstLayer - 1 : layers.back(), UINT64_MAX).id;
    key.walk_items(RowTag::extent, {after.data(), after.size()}, std::cref(visit));
  }
  return layers;
}

std::optional<Live> root_of_layer(const KeyRows& key, uint64_t layer) {
  std::optional<Row> row = key.get(root_row(layer));
  return row && !row->live.empty() ? std::optional(std::move(row->live.front())) : std::nullopt;
}

Part new_root(uint64_t layer, const Dot& dot, Hlc of_head, Hlc now) {
  Live root{.dot = dot, .hlc = of_head};
  append_big_endian(root.value, now.value);
  return part_with_value(root_row(layer), std::move(root));
}

std::vector<DotSet> deletes_of_layer(const KeyRows& key, uint64_t layer) {
  std::vector<DotSet> deletes;
  for (const Row row = key.get(deletes_row(layer)).value_or(Row()); const Live& l : row.live) {
    Reader reader(l.value);
    DotSet seen = read_dot_set(reader);
    if (reader.done()) deletes.emplace_back(std::move(seen)).insert(l.dot);
  }
  return deletes;
}

// -- Retiring

bool clear_spares_layers(const KeyState& key) {
  if (!key.has_items(RowTag::extent) || canary("delete_clears_layers")) return false;
  const std::vector<LayerMark> marks = marks_of(key);
  if (key.replica().origin().regions == 1 &&
      std::ranges::count(marks, MarkState::staged, &LayerMark::state) == 0)
    return false;
  if (marks.size() >= kRetiredStringsMax && retired_strings(key, marks).size() >= kRetiredStringsMax)
    return false;
  size_t items = 0;
  for (const Collection& one : kCollections)
    if (one.tag != RowTag::extent)
      key.walk_stored(one.tag, [&items](BytesView, BytesView) { return ++items <= kItemsBesideLayersMax; });
  return items <= kItemsBesideLayersMax;
}

// The part of the header has seen nothing, and only says that the update deletes the key. An orphan gets no
// record of this delete, so its collection will journal it.
void clear_beside_layers(const KeyState& key, Delta& delta) {
  bool has_items = false;
  const auto remove_item = [&](BytesView at, BytesView bytes) {
    const RowName item = name_in(at);
    Row row = decode_stored(item, bytes);
    key.strip(item, row);
    delta.parts.push_back(collection_type(item.tag).remove_row(key, item, row, delta.dot(), delta.parts));
    return has_items = true;
  };
  for (const Collection& one : kCollections)
    if (one.tag != RowTag::extent) key.walk_stored(one.tag, std::cref(remove_item));
  if (has_items && key.replica().origin().records_basis) delta.parts.push_back(delete_mark(delta.dot()));
  if (key.type() == Type::list)
    collection_type(RowTag::item).journal_version_conflicts(key, delta.dot(), delta.parts);
  delta.parts.push_back({.name = header_row()});
  std::set<uint64_t> named;
  for (const Row string = key.stored_string(); const Live& l : string.live)
    if (find(key.rootless_heads(), l.dot) == nullptr)
      for (const uint64_t layer : layers_of(l)) named.insert(layer);
  retire_these(key, named, delta);
  for (const LayerMark& mark : marks_of(key)) named.insert(mark.layer);
  for (const uint64_t layer : stored_layers(key))
    if (!named.contains(layer)) delta.parts.push_back(LayerMark{.layer = layer}.rewritten(delta.dot()));
  unite_parts(delta);
}

void retire_layers(const KeyState& key, const Row& string, Delta& delta) {
  if (std::ranges::none_of(string.live, &Live::is_head)) return;
  const Part* part = find_part(delta, string_row());
  if (part == nullptr || find_part(delta, header_row()) != nullptr) return;
  std::set<uint64_t> layers;
  for (const Live& l : string.live) {
    const bool is_seen = part->context != Part::kNoContext || part->extra.contains(l.dot);
    if (!is_seen || find(part->live, l.dot) != nullptr) continue;
    for (const uint64_t layer : layers_of(l))
      if (!any_head_names(part->live, layer) && find_part(delta, root_row(layer)) == nullptr &&
          find_part(delta, mark_row(layer)) == nullptr)
        layers.insert(layer);
  }
  if (layers.empty()) return;
  retire_these(key, layers, delta);
  unite_parts(delta);
}

// -- Collecting

// An expired head keeps its layers, because another region may have extended its TTL.
Collected collect_layers(const Replica& replica, KeyView name, const Dot& dot, const Collectable& allowed) {
  const uint64_t now_ms = replica.time();
  const ReadTime::Rewound any(replica.read_time());
  const KeyState key(replica, name, KeyState::to_read);
  const std::vector<LayerMark> marks = marks_of(key);
  const std::set<uint64_t> surplus = layers_beyond_bound(key, marks);
  Collected out;
  Delta delta = key.begin_delta(dot);
  for (const LayerMark& mark : marks) {
    const bool is_due = mark.state == MarkState::staged
                            ? mark.due_ms <= now_ms
                            : allowed.stable.covers(mark.dots) || canary("layer_collected_early");
    const bool is_needed = any_head_names(key.string().live, mark.layer);
    // A root that is still in flight would outlive the collection, and show the string with gaps.
    const bool must_go =
        mark.state > MarkState::retired ||
        ((allowed.is_disk_full || surplus.contains(mark.layer)) && root_of_layer(key, mark.layer));
    if ((is_due || allowed.is_disk_full) && is_needed)
      delta.parts.push_back(mark.removal());
    else if ((is_due || must_go) && !is_needed && delta.parts.size() < kExtentsOfPortion)
      remove_portion(key, mark, now_ms, delta);
    // The time is rounded, so that several entries of the key in the expiry index become one.
    out.next_ms =
        std::min(out.next_ms, std::max(mark.due_ms, (now_ms / kLookAtMarksMs + 1) * kLookAtMarksMs));
  }
  if (delta.parts.empty()) return out;
  delta.contexts.push_back(key.clock());
  unite_parts(delta);
  out.delta = std::move(delta);
  return out;
}

}  // namespace atolldb::crdt
