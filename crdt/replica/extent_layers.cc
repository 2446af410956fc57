#include "crdt/replica/extent_layers.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {
namespace {

using MarkState = LayerMark::State;

constexpr size_t kDeletesOfLayerMax = 4, kItemsBesideLayersMax = 10'000;

Part removal_of_row(const KeyRows& key, const RowName& name) {
  Part part{.name = name};
  for (const Row row = key.stored(name); const Live& l : row.live) part.extra.insert(l.dot);
  return part;
}

// Returns the part that records which updates this delete has seen. The delete's version vector includes
// those of the earlier records in the row, so the new record may replace them to bound the row's size.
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

void drop_layer(const KeyState& key, uint64_t layer, Delta& delta) {
  const LayerMark mark{.layer = layer, .dots = removal_of_row(key, crdt::mark_row(layer)).extra};
  delta.parts.push_back(mark.rewritten(delta.dot()));
  delta.parts.push_back(removal_of_row(key, root_row(layer)));
  if (!canary("deleted_bits_return")) delta.parts.push_back(record_of_delete(key, layer, delta.dot()));
}

// Keeps or removes each stub of the key. A stub stays while the root of a remaining layer depends on it. A
// stub also stays while its family exists, because another region's conversion of the same value may be in
// flight.
void settle_stubs(const KeyState& key, const std::vector<Live>& staying, const std::set<uint64_t>& ended,
                  Part& string) {
  if (key.stubs().empty()) return;
  DotSet needed;
  for (const Live& head : staying)
    for (const uint64_t layer : layers_of(head))
      if (const std::optional<Live> root = root_of_layer(key, layer)) needed.join(source_in(*root).values);
  for (const Live& stub : key.stubs()) {
    const bool has_family = !ended.contains(family_of(stub)) &&
                            std::ranges::any_of(staying, std::bind_front(are_of_one_family, stub));
    has_family || needed.contains(stub.dot) ? let_stand(string, stub.dot) : remove_sibling(stub, string);
  }
}

bool has_needed_stub(const Live& root, const std::vector<Live>& siblings) {
  const DotSet values = source_in(root).values;
  return values.empty() || canary("conversion_outlives_delete") ||
         std::ranges::any_of(siblings,
                             [&values](const Live& l) { return is_stub(l) && values.contains(l.dot); });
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
  if (state == State::staged || items != 0)
    for (const uint64_t number : {restore, items, content}) append_big_endian(value, number);
  Part part = part_with_value(mark_row(layer), {.dot = dot, .value = std::move(value), .until_ms = due_ms});
  part.extra = dots;
  return part;
}

// A mark stores its due time as an expiry time, so ordinary reads would hide it. The walk therefore reads the
// stored rows directly.
std::vector<LayerMark> marks_of(const KeyRows& key) {
  std::vector<LayerMark> marks;
  const auto visit = [&](BytesView at, BytesView bytes) {
    const RowName name = name_in(at);
    Row row = decode_stored(name, bytes);
    key.replica().sweeps().strip(key.prefix(), name, row);
    if (row.live.empty()) return true;
    Live& highest = *std::ranges::max_element(row.live, {}, &Live::value);
    highest.value.resize(1 + 3 * sizeof(uint64_t));
    const BytesView value = highest.value;
    marks.push_back({slot_in(name.id), static_cast<MarkState>(value.front()), highest.until_ms,
                     read_big_endian(value.substr(1, 8)), read_big_endian(value.substr(9, 8)),
                     read_big_endian(value.substr(17))});
    for (const Live& l : row.live) marks.back().dots.insert(l.dot);
    return true;
  };
  key.replica().rows().walk(row_key(key.prefix(), mark_row(0)), row_key(key.prefix(), root_row(0)),
                            std::cref(visit));
  return marks;
}

Part mark_of_patches(const KeyRows& key, uint64_t layer, const Dot& dot) {
  const LayerMark mark{.layer = layer,
                       .state = MarkState::patched,
                       .due_ms = kMarkDueInTurn,
                       .dots = removal_of_row(key, mark_row(layer)).extra};
  return mark.rewritten(dot);
}

// A delete that removes the new mark must have seen the updates of the replaced marks. Otherwise their rows
// would stay without a mark.
void renew_mark(const KeyRows& key, uint64_t layer, const DotSet& stable, Delta& delta, uint64_t items) {
  LayerMark mark{.layer = layer, .state = MarkState::patched, .due_ms = kMarkDueInTurn, .items = items};
  for (const Row row = key.stored(mark_row(layer)); const Live& l : row.live) {
    const bool is_own = l.dot.actor == delta.dot().actor;
    if (is_own || stable.contains(l.dot)) mark.dots.insert(l.dot);
    if (is_own && !canary("mark_overtakes_mark")) delta.after.insert(l.dot);
  }
  delta.parts.push_back(mark.rewritten(delta.dot()));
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

Part new_root(uint64_t layer, const Dot& dot, Hlc of_start, Hlc now, const LayerSource& source) {
  Live root{.dot = dot, .hlc = of_start};
  append_big_endian(root.value, now.value);
  if (source.saved != 0 || !source.values.empty()) {
    Writer writer(root.value);
    writer.uint(source.saved);
    write(writer, source.values);
  }
  return part_with_value(root_row(layer), std::move(root));
}

LayerSource source_in(const Live& root) {
  if (root.value.size() <= sizeof(uint64_t)) return {};
  Reader reader(BytesView(root.value).substr(sizeof(uint64_t)));
  return {reader.uint(), read_dot_set(reader)};
}

bool is_rooted(const KeyState& key, uint64_t layer) {
  const std::optional<Live> root = root_of_layer(key, layer);
  return root && has_needed_stub(*root, key.stubs());
}

std::vector<Dot> heads_without_root(const Replica& replica, BytesView prefix, const Row& string) {
  const auto has_root = [&](uint64_t layer) {
    Row root = stored_row(replica.rows(), prefix, root_row(layer));
    replica.sweeps().strip(prefix, root_row(layer), root);
    return !root.live.empty() && has_needed_stub(root.live.front(), string.live);
  };
  std::vector<Dot> heads;
  for (const Live& l : string.live)
    if (may_have_patches(l) && !is_stub(l) && std::ranges::none_of(layers_of(l), has_root) &&
        !canary("lost_change_gives_ttl"))
      heads.push_back(l.dot);
  return heads;
}

std::vector<Live> expired_heads(const KeyState& key) {
  std::vector<Live> heads;
  for (const Row string = key.expired() ? key.stored_string() : Row(); const Live& l : string.live)
    if (l.is_head() &&
        key.lifetimes().has_passed(key.lifetimes().expiry_of(RowTag::string, string, l).until_ms))
      heads.push_back(l);
  return heads;
}

uint64_t hash_of_extent(uint64_t slot, const BitPlane& bits) {
  return bits.is_zero() ? 0 : hash_of(std::to_string(slot), bits.bytes()).low;
}

// All formats give a new bitmap the same family.
uint64_t family_of_value(BytesView value) {
  uint64_t family = hash_of("0", "").low;
  for (size_t at = 0; at < value.size(); at += kExtentBytes)
    family += hash_of_extent(slot_at(at), BitPlane::of(value.substr(at)));
  return family;
}

void remove_sibling(const Live& sibling, Part& string) {
  std::erase_if(string.live, [&sibling](const Live& l) { return l.dot == sibling.dot; });
  string.extra.insert(sibling.dot);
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

DotSet deleted_in_layer(const KeyRows& key, uint64_t layer) {
  DotSet deleted;
  for (const DotSet& seen : deletes_of_layer(key, layer)) deleted.join(seen);
  return deleted;
}

// -- Dropping

bool clear_spares_layers(const KeyState& key) {
  if (std::ranges::count(marks_of(key), MarkState::staged, &LayerMark::state) == 0) return false;
  size_t items = 0;
  for (const Collection& one : kCollections)
    if (one.tag != RowTag::extent)
      key.walk_stored(one.tag, [&items](BytesView, BytesView) { return ++items <= kItemsBesideLayersMax; });
  return items <= kItemsBesideLayersMax;
}

// The part for the header row has no context, so it removes no rows. That part only signals that the update
// deletes the key.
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
  ExtentLosses(key).journal_all(delta);
  std::vector<uint64_t> layers = stored_layers(key);
  for (const LayerMark& mark : marks_of(key))
    if (mark.state == MarkState::staged) std::erase(layers, mark.layer);
  for (const uint64_t layer : layers) drop_layer(key, layer, delta);
  unite_parts(delta);
}

void retire_layers(const KeyState& key, const Row& string, Delta& delta) {
  if (key.stubs().empty() && key.rootless_heads().empty() &&
      std::ranges::none_of(string.live, &Live::is_head))
    return;
  Part* part = find_part(delta, string_row());
  if (part == nullptr || find_part(delta, header_row()) != nullptr) return;
  // Bits that have lost against the old value must not appear in the new one. Their layer stays an orphan.
  for (const Live& head : key.rootless_heads())
    if (may_have_patches(head) && !key.awaits_heads() && std::ranges::any_of(part->live, &Live::is_added))
      remove_sibling(head, *part);
  const auto stays = [part](const Live& l) {
    return (part->context == Part::kNoContext && !part->extra.contains(l.dot)) ||
           find(part->live, l.dot) != nullptr;
  };
  std::vector<Live> staying;
  for (const std::vector<Live>* siblings : {&string.live, &std::as_const(part->live)})
    std::ranges::copy_if(*siblings, std::back_inserter(staying),
                         [&](const Live& l) { return l.is_head() && stays(l); });
  std::set<uint64_t> layers, ended;
  for (const Live& l : string.live)
    for (const uint64_t layer : layers_of(l)) {
      if (any_head_names(staying, layer)) continue;
      // A layer without a root keeps its lost changes, unless it has bits that the update removes.
      const bool has_root = is_rooted(key, layer);
      if (has_root) ended.insert(family_of(l));
      if (find_part(delta, root_row(layer)) == nullptr && (has_root || has_surviving_bits(key, layer)))
        layers.insert(layer);
    }
  if (part->context != Part::kNoContext || !ended.empty() || staying.empty())
    settle_stubs(key, staying, ended, *part);
  if (layers.empty()) return;
  for (const uint64_t layer : layers) drop_layer(key, layer, delta);
  ExtentLosses(key).journal_all(delta, &layers);
  unite_parts(delta);
}

// An update that journals a loser or cuts a run does not qualify. Such an update can reach a replica before
// the winning write, and then changes what that replica shows.
bool only_tidies_layers(const std::vector<Part>& parts) {
  const auto is_quiet = [](const Part& part) {
    return part.name.tag == RowTag::extent && part.name != root_row(slot_in(part.name.id)) &&
           (part.live.empty() || !is_patch_row(part.name));
  };
  return !parts.empty() && is_mark_row(parts.front().name) && std::ranges::all_of(parts, is_quiet);
}

}  // namespace atolldb::crdt
