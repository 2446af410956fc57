#include "crdt/replica/extent_string.h"

#include <algorithm>
#include <string>
#include <tuple>

#include "crdt/base/canary.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {
namespace {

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

ExtentString::ExtentString(const KeyState& key, const Live& head) : key_(&key), base_(key, {}) {
  std::vector<uint64_t> rooted;
  uint64_t reach = 0;
  bool has_patches = false;
  for (const Live& other : key.string().live) {
    if (!are_of_one_family(head, other) || (other.dot != head.dot && canary("layer_of_winner_alone")))
      continue;
    for (const uint64_t layer : layers_of(other)) {
      std::vector<uint64_t>& list = std::ranges::count(key.rootless_layers(), layer) > 0 ? rootless_ : rooted;
      if (!std::ranges::binary_search(list, layer)) list.insert(std::ranges::lower_bound(list, layer), layer);
    }
    reach = std::max(reach, reach_of(other));
    has_patches = has_patches || may_have_patches(other);
  }
  base_ = ExtentBase(key, std::move(rooted), reach);
  if (!has_patches) overlay_.emplace();
}

ExtentString ExtentString::of_expired(const KeyState& key, const Live& head) {
  std::vector<uint64_t> rooted, rootless;
  for (const uint64_t layer : layers_of(head)) (is_rooted(key, layer) ? rooted : rootless).push_back(layer);
  ExtentString string(key, std::move(rooted));
  string.rootless_ = std::move(rootless);
  return string;
}

std::optional<ExtentString> ExtentString::shown_by(const KeyState& key) {
  const Live* head = winning_head(key.string());
  return head != nullptr ? std::optional(ExtentString(key, *head)) : std::nullopt;
}

const Overlay& ExtentString::overlay() const {
  if (overlay_) return *overlay_;
  return overlay_.emplace(*key_, base_.layers(), rootless_, 8 * base_.length(), 8 * base_.tail_end());
}

uint64_t ExtentString::length() const {
  return length_ ? *length_ : length_.emplace(std::max(base_.length(), bytes_for_bits(overlay().end())));
}

ExtentSlot ExtentString::patched(ExtentSlot stored) const {
  if (stored.number == kReachSlot && !stored.versions.empty()) stored.versions.front().extent.end = length();
  if (stored.number < kFirstExtentSlot || stored.number > kLastSlot) return stored;
  const uint64_t offset = offset_of_slot(stored.number);
  const std::vector<Patch> patches = overlay().shown_between(8 * offset, 8 * offset + kExtentBits);
  if (patches.empty() && stored.versions.empty()) return stored;
  Bytes plane(stored.bits(base_.length()).bytes());
  stored.versions.resize(1);
  ExtentSlot::Version& version = stored.versions.front();
  for (const Patch& patch : patches) {
    patch.apply(offset, plane);
    version.values.emplace_back(patch.row, patch.dot);
    if (version.hlc <= patch.stamp) std::tie(version.hlc, version.dot) = std::tie(patch.stamp, patch.dot);
  }
  version.extent.overwrite(BitPlane::of(plane), {version.hlc.value});
  version.extent.end = std::min(length(), offset + kExtentBytes);
  return stored;
}

ExtentSlot ExtentString::slot(uint64_t number) const {
  return overlay().empty() ? base_.slot(number) : patched(base_.slot(number));
}

void ExtentString::walk(uint64_t first, uint64_t last,
                        const std::function<bool(const ExtentSlot&)>& visit) const {
  if (overlay().empty() || first > std::min(last, kLastSlot)) return base_.walk(first, last, visit);
  uint64_t next = overlay().next_slot(std::max(first, kFirstExtentSlot));
  bool goes_on = true;
  const auto visit_patches_before = [&](uint64_t end) {
    for (; goes_on && next < end; next = overlay().next_slot(next + 1))
      if (const ExtentSlot one = patched({next}); !one.versions.empty()) goes_on = visit(one);
  };
  base_.walk(first, last, [&](const ExtentSlot& stored) {
    visit_patches_before(stored.number);
    const bool is_unchanged =
        stored.number != next && stored.number != kReachSlot && stored.number < slot_at(base_.length());
    if (stored.number == next) next = overlay().next_slot(next + 1);
    return goes_on = goes_on && (is_unchanged ? visit(stored) : visit(patched(stored)));
  });
  visit_patches_before(std::min(last, kLastSlot) + 1);
}

Bytes ExtentString::bytes(uint64_t offset, uint64_t count) const {
  Bytes out = base_.bytes(offset, count);
  if (overlay().empty() || count == 0 || offset >= length()) return out;
  out.resize(std::min(count, length() - offset));
  const uint64_t end = offset + out.size();
  for (uint64_t from = offset; from < end;) {
    const uint64_t to = std::min(end, offset_of_slot(slot_at(from) + 1));
    for (const Patch& patch : overlay().shown_between(8 * from, 8 * to)) patch.apply(offset, out);
    from = to < end ? offset_of_slot(overlay().next_slot(slot_at(to))) : end;
  }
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

// Programs before format 16 do not set kHasWideWrites, but their writes of bytes leave a head without a
// reach.
bool shows_bitmap(const KeyState& key) {
  const Live* winner = winning_head(key.string());
  if (winner == nullptr || family_of(*winner) != family_of_value({})) return false;
  return std::ranges::all_of(key.string().live, [&](const Live& l) {
    if (!are_of_one_family(l, *winner)) return true;
    if ((l.value.front() & kHasWideWrites) != 0) return false;
    return may_have_patches(l) || reach_of(l) > 0 ||
           root_of_layer(key, layers_of(l).front()).value_or(Live()).hlc == l.hlc;
  });
}

bool may_show_gaps(const Replica& replica) {
  return replica.origin().regions > 1 && !replica.origin().has_patches;
}

// A tail's row retains a context while an earlier tail is in flight. The string then ends at its first gap,
// unless a later write has raised its reach. The error is not Errc::unavailable, because a router would
// repeat the request until its timeout, and then report a missing coordinator.
Status check_appends_arrived(const KeyState& key) {
  if (!may_show_gaps(key.replica())) return ok();
  const std::optional<ExtentString> string = ExtentString::shown_by(key);
  if (!string) return ok();
  const auto may_arrive = [&key](const DotSet::Entry& one) {
    return !key.replica().is_retired(one.actor.node);
  };
  for (const uint64_t layer : string->base().layers()) {
    const DotSet missing = minus(key.stored(extent_row(layer, kTailSlot)).context, key.clock());
    if (std::ranges::any_of(missing.entries(), may_arrive) &&
        key.stored(extent_row(layer, kReachSlot)).find(root_of_layer(key, layer).value_or(Live()).dot) ==
            nullptr)
      return {Errc::busy,
              "an earlier append to a string is still on its way from another region; try again soon. If "
              "that region has lost the append, SET or DEL the key, or finish the upgrade of all nodes"};
  }
  return ok();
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
