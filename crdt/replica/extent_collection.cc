// Implements collect_layers() of extent_layers.h: the background work on the marked layers of a key.
#include <algorithm>
#include <set>

#include "crdt/base/canary.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/extent_folding.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {
namespace {

constexpr size_t kRowsOfLayerPortion = 500;
constexpr uint64_t kLookAtMarksMs = 1'000;

class LayerCollection {
 public:
  LayerCollection(const KeyState& key, const Collectable& allowed, Delta& delta)
      : key_(key), allowed_(allowed), delta_(delta) {}

  // Adds the next portion of work on the marked layer to the delta. Returns whether a fold has further
  // patches to examine.
  bool visit(const LayerMark& mark) {
    const bool has_root = is_rooted(key_, mark.layer);
    const bool is_patched = mark.state == State::patched;
    const bool is_due = mark.state == State::staged
                            ? mark.due_ms <= key_.replica().time()
                            : allowed_.stable.covers(mark.dots) || canary("layer_collected_early");
    // A full disk normally collects layers early, with two exceptions. A layer without a root waits, because
    // its root may still be in flight. A staged layer waits in a cluster of several regions, because another
    // region may be about to acknowledge the restore.
    const bool may_be_restored = mark.state == State::staged && key_.replica().origin().regions > 1 &&
                                 !canary("full_disk_ends_far_restore");
    const bool is_forced = allowed_.is_disk_full && has_root && !is_patched && !may_be_restored;
    const bool must_go = mark.state > State::retired;
    if (is_patched && !allowed_.folds) return false;
    // An expired head keeps its layers, because another region may have extended its TTL.
    if (any_head_names(expired_, mark.layer) && (has_root || !must_go)) return false;
    const std::vector<Live>& shown = key_.string().live;
    const auto head =
        std::ranges::find_if(shown, [&mark](const Live& l) { return names_layer(l, mark.layer); });
    if (head != shown.end() && has_root) {
      // No fold runs while the key has an expired head. If another region extends that head's TTL, the
      // expired string and the new string become one string, and at most one of the two may have been folded.
      if (const ExtentString string(key_, *head); !string.overlay().empty())
        return allowed_.folds && !allowed_.is_disk_full && expired_.empty() && !awaits_delete(string) &&
               fold(*head, string);
      if (is_due) delta_.parts.push_back(mark.removal());
    } else if (is_patched && is_due && mark.items == 0) {
      // A delete has removed the layer's root. The removal of the remaining rows must not reach a region
      // before that delete, but the delete's dot is unknown. A new mark solves this: once the mark is stable,
      // every region has the delete.
      LayerMark condemned = mark;
      condemned.items = LayerMark::kCondemned;
      delta_.parts.push_back(condemned.rewritten(delta_.dot()));
    } else if (is_due || is_forced || (must_go && has_dropped(mark.layer))) {
      remove_portion(mark, has_root, head != shown.end() || any_head_names(expired_, mark.layer));
    }
    return false;
  }

 private:
  using State = LayerMark::State;

  // A rootless layer keeps its mark until all regions have the delete. Until then a region may clear a
  // surviving bit in that layer, which would not count against the folded bit.
  bool awaits_delete(const ExtentString& string) const {
    if (string.rootless_layers().empty() || canary("bits_fold_before_delete")) return false;
    return std::ranges::any_of(marks_of(key_), [&string](const LayerMark& mark) {
      return mark.items != LayerMark::kDrained &&
             std::ranges::count(string.rootless_layers(), mark.layer) > 0;
    });
  }

  // Folds each family only once, although several of its layers can have marks. Only the family that reads
  // show uses the caller's cursor.
  bool fold(const Live& head, const ExtentString& string) {
    const Live* winner = winning_head(key_.string());
    const bool is_shown = winner != nullptr && are_of_one_family(head, *winner);
    return folded_.insert(family_of(head)).second &&
           fold_patches(key_, string, is_shown ? allowed_ : Collectable{allowed_.stable}, delta_);
  }

  // Returns whether this actor has dropped the layer, so that its portions can name that update as `after`.
  bool has_dropped(uint64_t layer) const {
    return std::ranges::any_of(key_.stored(crdt::mark_row(layer)).live, [this](const Live& l) {
      return l.dot.actor == delta_.dot().actor && l.until_ms == kMarkDueAtOnce;
    });
  }

  void remove_row(const RowName& name) {
    for (const Row row = key_.stored(name); const Live& l : row.live)
      delta_.parts.emplace_back(Part{.name = name}).extra.insert(l.dot);
  }

  // Removes the layer's patches that a delete has seen, and moves stable patches that no delete has seen to
  // `lost`. Returns whether any patch has to stay for now.
  bool remove_patches(uint64_t layer, const DotSet& deleted, bool keeps_bits, LostPatches& lost) {
    bool waits = false;
    const auto remove = [&](Patch&& patch) {
      const bool is_deleted = deleted.contains(patch.dot);
      const bool is_settled = allowed_.folds && allowed_.stable.contains(patch.dot);
      if (!is_deleted && (!is_settled || (keeps_bits && patch.kind == Patch::Kind::set_bit)))
        return waits = true;
      delta_.parts.push_back(patch.removal());
      if (!is_deleted) lost.add_orphan(key_, std::move(patch));
      return --left_ > 0;
    };
    scan_patches(key_, layer, keeps_bits && deleted.empty() ? kLastSetBitSlot + 1 : kFirstPatchSlot,
                 kLastPatchSlot, std::cref(remove));
    return waits;
  }

  std::vector<ExtentLoss> remove_extents(uint64_t layer, const DotSet& deleted, uint64_t& until_ms) {
    std::vector<ExtentLoss> losses;
    if (left_ == 0) return losses;
    ExtentBase(key_, {layer}).walk(kReachSlot, kLastSlot, [&](const ExtentSlot& slot) {
      Part& part = delta_.parts.emplace_back(Part{.name = extent_row(layer, slot.number)});
      size_t rank = 0;
      for (const ExtentSlot::Version& version : slot.versions) {
        for (const auto& value : version.values) part.extra.insert(value.second);
        if (slot.number < kFirstExtentSlot || !version.is_unseen_change(deleted)) continue;
        if (rank == losses.size()) losses.emplace_back();
        losses[rank++].add(slot.number, version);
        until_ms = std::max(until_ms, version.extent.until_ms);
      }
      return --left_ > 0;
    });
    return losses;
  }

  void remove_heads(uint64_t layer) {
    std::vector<uint64_t> others = stored_layers(key_);
    std::erase(others, layer);
    for (const Live& head : stored_.live)
      if (names_layer(head, layer) && std::ranges::none_of(others, std::bind_front(names_layer, head)))
        delta_.parts.emplace_back(Part{.name = string_row()}).extra.insert(head.dot);
  }

  // Removes up to kRowsOfLayerPortion rows of the layer, and journals the changes that no delete has seen.
  // Nothing is journalled for a string that no read has shown: an unfinished restore, or a string that a
  // fence has hidden since its creation.
  void remove_portion(LayerMark mark, bool has_root, bool keeps_bits) {
    const bool is_unused = !any_head_names(stored_.live, mark.layer) &&
                           (mark.state == State::staged || mark.state == State::abandoned ||
                            (has_root && any_head_names(stored_.hidden, mark.layer)));
    const DotSet deleted = deleted_in_layer(key_, mark.layer);
    uint64_t until_ms = key_.replica().time() + kExpiryRecordMs;
    for (const Live& head : stored_.live)
      if (names_layer(head, mark.layer)) until_ms = std::max(until_ms, head.until_ms);
    LostPatches lost;
    const bool drops_all = is_unused && mark.state == State::abandoned;
    const bool waits = remove_patches(mark.layer, drops_all ? key_.clock() : deleted, keeps_bits, lost);
    const std::vector<ExtentLoss> losses = remove_extents(mark.layer, deleted, until_ms);
    if (!is_unused && !canary("unseen_extents_collected")) {
      lost.journal(delta_, any_head_names(stored_.live, mark.layer) ? until_ms : kNever);
      for (const ExtentLoss& loss : losses) loss.journal(delta_, until_ms);
    }
    remove_row(root_row(mark.layer));
    // The portions must apply in order, because the last portion removes the record of the deletes. If that
    // portion arrived first, the deleted bits would show again.
    for (const DotSet::Entry& previous : mark.dots.entries())
      if (previous.actor == delta_.dot().actor) delta_.after.insert({previous.actor, previous.last()});
    if (left_ == 0) {
      mark.state = is_unused ? State::abandoned : State::dropped;
      mark.due_ms = kMarkDueAtOnce;
      return delta_.parts.push_back(mark.rewritten(delta_.dot()));
    }
    remove_row(deletes_row(mark.layer));
    delta_.parts.push_back(waits ? mark_of_patches(key_, mark.layer, delta_.dot()) : mark.removal());
    if (!waits && !keeps_bits) remove_heads(mark.layer);
  }

  const KeyState& key_;
  const Collectable& allowed_;
  Delta& delta_;
  const Row stored_ = key_.stored_string();
  const std::vector<Live> expired_ = expired_heads(key_);
  std::set<uint64_t> folded_;
  size_t left_ = kRowsOfLayerPortion;
};

}  // namespace

Collected collect_layers(const Replica& replica, KeyView name, const Dot& dot, const Collectable& allowed) {
  const KeyState key(replica, name, KeyState::to_read);
  Collected out;
  Delta delta = key.begin_delta(dot);
  LayerCollection collection(key, allowed, delta);
  // The time is rounded, so that several entries of the key in the expiry index become one.
  const uint64_t soon_ms = (replica.time() / kLookAtMarksMs + 1) * kLookAtMarksMs;
  for (const LayerMark& mark : marks_of(key)) {
    if (delta.parts.empty() && !out.has_more) out.has_more = collection.visit(mark);
    out.next_ms = std::min(out.next_ms, std::max(mark.due_ms, soon_ms));
  }
  if (delta.parts.empty()) return out;
  delta.contexts.push_back(key.clock());
  unite_parts(delta);
  out.delta = std::move(delta);
  return out;
}

}  // namespace atolldb::crdt
