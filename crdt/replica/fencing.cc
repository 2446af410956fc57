#include "crdt/replica/fencing.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/key_fencing.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/fences.h"

namespace atolldb::crdt {

namespace {
// Returns an empty row unless the key's string row has fences.
Row read_fenced_row(const KeyRows& key) {
  Row row;
  const auto visit = [&row](BytesView, BytesView bytes) {
    if (!is_summary(bytes) && is_fenced(bytes)) row = decode_stored(string_row(), bytes);
    return false;
  };
  key.replica().rows().walk_summaries(tag_begin(key.prefix(), RowTag::string),
                                      tag_end(key.prefix(), RowTag::string), std::cref(visit));
  return row;
}

// Returns false for the layer of a deleted string, whose concurrent patches have to reach the journal.
bool is_hidden_from_start(const KeyRows& key, const Row& string, uint64_t layer) {
  const std::optional<Live> root = root_of_layer(key, layer);
  if (!root || any_head_names(string.live, layer)) return false;
  const DotSet converted = source_in(*root).values;
  return converted.empty() || std::ranges::any_of(string.hidden, [&converted](const Live& l) {
           return converted.contains(l.dot);
         });
}

// No delete has retired the layers that hidden heads have begun, so their collection has to begin here.
void abandon_hidden_layers(const KeyRows& key, const Row& string, const Dot& dot, std::vector<Part>& parts) {
  if (parts.front().name == header_row() || std::ranges::none_of(string.hidden, &Live::is_head)) return;
  const std::vector<LayerMark> marks = marks_of(key);
  for (const Live& head : string.hidden)
    for (const uint64_t layer : layers_of(head)) {
      const auto at = std::ranges::lower_bound(parts, crdt::mark_row(layer), {}, &Part::name);
      if (at != parts.end() && at->name == crdt::mark_row(layer)) continue;
      const auto mark = std::ranges::find(marks, layer, &LayerMark::layer);
      if (mark == marks.end() ||
          (mark->state == LayerMark::State::patched && is_hidden_from_start(key, string, layer)))
        parts.insert(at, LayerMark{.layer = layer, .state = LayerMark::State::abandoned}.rewritten(dot));
    }
}

void carry_fences_of_key(const Replica& replica, const DotSet& passed, const Delta& update, KeyView name,
                         std::vector<Part>& parts) {
  const auto part = std::ranges::lower_bound(parts, string_row(), {}, &Part::name);
  if (part == parts.end() || part->name != string_row() || leaves_key_fence(parts, update.dot())) return;
  const bool deletes = std::exchange(part->leaves_fence, FenceCause::none) == FenceCause::deletion;
  const KeyRows key(replica, name);
  const Row string = read_fenced_row(key);
  const bool has_context = part->context != Part::kNoContext;
  const auto remove = [&](const Dot& dot) {
    if (!update.contexts[part->context].contains(dot)) part->extra.insert(dot);
  };
  DotSet followers;
  if (std::ranges::any_of(part->live, &Live::is_added) && !canary("value_follows_no_fence"))
    followers = update.dots;
  for (const Fence& fence : string.fences) {
    // A fence can share its dot with a value or timer. A replica cannot record that only the fence is void.
    const bool is_shared = find(part->live, fence.dot) != nullptr || find(part->timers, fence.dot) != nullptr;
    if (has_context && (passed.contains(fence.dot) || (deletes && !is_shared)))
      remove(fence.dot);
    else if (!canary("write_drops_fence"))
      part->fences.push_back({fence.dot, fence.at_s, followers});
  }
  if (deletes) {
    const auto at_s = static_cast<uint32_t>(std::clamp<uint64_t>(replica.time() / 1'000, 1, UINT32_MAX));
    part->fences.push_back({update.dot(), at_s, followers});
    std::ranges::sort(part->fences, {}, &Fence::dot);
  }
  if (!has_context) return;
  for (const Live& sibling : string.hidden)
    canary("fence_leaves_hidden") ? let_stand(*part, sibling.dot) : remove(sibling.dot);
  abandon_hidden_layers(key, string, update.dot(), parts);
}
}  // namespace

void carry_fences(const Replica& replica, const DotSet& passed, Delta& update) {
  carry_fences_of_key(replica, passed, update, update.key, update.parts);
  for (Section& section : update.more)
    carry_fences_of_key(replica, passed, update, section.key, section.parts);
}

Delta keep_visible(const KeyRows& key, const Row& string, const DotSet& everywhere, const Dot& dot) {
  Delta update = key.begin_delta(dot);
  update.contexts.push_back(key.clock());
  Part& part = update.parts.emplace_back(key.seen_part(string_row(), string));
  for (const Live& sibling : string.live) let_stand(part, sibling.dot);
  for (const Timer& timer : string.timers) let_stand(part, timer.dot);
  for (const Live& kept : part.live)
    if (!everywhere.contains(kept.dot)) update.after.insert(kept.dot);
  return update;
}

}  // namespace atolldb::crdt
