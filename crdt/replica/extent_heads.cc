// Decides which heads of a key count, and to which family each sibling belongs (rule 84 of
// docs/internals/replication.md). Only the KeyState changes, and never the stored row.
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/extent_overlay.h"
#include "crdt/replica/key_state.h"

namespace atolldb::crdt {
namespace {

uint64_t family_of_sibling(const Live& l) { return l.is_head() ? family_of(l) : family_of_value(l.value); }

std::vector<Live> heads_among(const std::vector<Live>& siblings) {
  std::vector<Live> heads;
  std::ranges::copy_if(siblings, std::back_inserter(heads), &Live::is_head);
  return heads;
}

// A whole value that equals the start value of a family becomes a head of that family, without layers.
bool absorb_start_values(std::vector<Live>& siblings) {
  if (std::ranges::none_of(siblings, may_have_patches)) return false;
  bool has_absorbed = false;
  for (Live& whole : siblings) {
    if (whole.is_head() || whole.is_copied_sum) continue;
    const uint64_t family = family_of_value(whole.value);
    const auto is_kin = [family](const Live& l) { return may_have_patches(l) && family_of(l) == family; };
    if (std::ranges::none_of(siblings, is_kin)) continue;
    whole.value = head_value(family, whole.value.size(), {kNoLayer}, true);
    whole.form = ValueForm::head;
    has_absorbed = true;
  }
  return has_absorbed;
}

}  // namespace

// Each change names only the heads that it replaces, so the row retains a context while a root is in flight.
bool KeyState::awaits_heads() const { return !clock().covers(string_.row.context); }

// A head is *rootless* if a delete has removed the roots of its layers. Bits that were set concurrently with
// that delete can survive. Returns the family in which reads show those bits, or nothing if reads show none.
std::optional<uint64_t> KeyState::family_of_survivor(const Live& head) const {
  const auto has_bits = [this](uint64_t layer) { return has_surviving_bits(*this, layer); };
  if (!may_have_patches(head) || std::ranges::none_of(layers_of(head), has_bits)) return std::nullopt;
  const std::vector<Live>& others = string_.row.live;
  if (std::ranges::any_of(others, std::bind_front(are_of_one_family, head))) return family_of(head);
  const uint64_t of_zeros = family_of_value({});
  if (family_of(head) != of_zeros && awaits_heads()) return std::nullopt;
  const auto is_of_zeros = [of_zeros](const Live& l) { return family_of_sibling(l) == of_zeros; };
  const bool has_room = !has_value() || (!others.empty() && std::ranges::all_of(others, is_of_zeros));
  return has_room ? std::optional(of_zeros) : std::nullopt;
}

// Removes the stubs and the rootless heads from the siblings that reads show, except for heads with surviving
// bits. A rootless head whose layers have no rows is not remembered, so the next write removes that head.
void KeyState::resolve_heads() {
  std::vector<Live>& siblings = string_.row.live;
  std::ranges::copy_if(siblings, std::back_inserter(stubs_), is_stub);
  if (std::erase_if(siblings, is_stub) > 0) altered_ = true;
  std::vector<Live> rootless;
  std::erase_if(siblings, [&](const Live& l) {
    bool counts = !l.is_head();
    for (const uint64_t layer : layers_of(l)) {
      if (is_rooted(*this, layer) || canary("head_needs_no_root"))
        counts = true;
      else
        rootless_layers_.push_back(layer);
    }
    if (!counts) rootless.push_back(l);
    return !counts;
  });
  const std::vector<Live> rooted = rootless.empty() ? std::vector<Live>() : heads_among(siblings);
  for (Live& head : rootless) {
    altered_ = true;
    if (const std::optional<uint64_t> family = family_of_survivor(head)) {
      head.value = head_value(*family, 0, layers_of(head), true);
      // The head ends with the fold of its bits, so it must not decide the rank or the TTL of its family.
      for (const Live& kin : rooted)
        if (are_of_one_family(head, kin) && kin.hlc <= head.hlc) head.hlc = Hlc{kin.hlc.value - 1};
      insert_sorted(siblings, std::move(head));
    } else if (std::ranges::any_of(stored_layers(*this), std::bind_front(names_layer, head))) {
      rootless_heads_.push_back(std::move(head));
    }
  }
  if (siblings.size() > 1 && absorb_start_values(siblings)) altered_ = true;
}

}  // namespace atolldb::crdt
