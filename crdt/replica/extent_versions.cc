#include "crdt/replica/extent_versions.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {
namespace {

// A region's first unfolded versions of a range stay, so that most ranges never need a copy. Once they are
// folded, the next versions stay, which lets the folds of a busy range advance.
constexpr size_t kLastingVersions = 2;

bool are_versions_of_one_range(const Patch& a, const Patch& b) {
  return a.region == b.region && a.has_range_of(b);
}

void sort_by_write(std::vector<Patch>& patches) {
  std::ranges::sort(patches, {}, [](const Patch& patch) { return std::pair(patch.order(), patch.first); });
}

}  // namespace

RangeVersions::RangeVersions(const KeyState& key, const Overlay& overlay, Delta& delta)
    : key_(key), overlay_(overlay), delta_(delta), region_(raw(key.replica().origin().region)) {}

void RangeVersions::note_overwritten(const Patch& patch) {
  if (patch.region == region_ || patch.role < Patch::Role::transient || canary("winner_brings_no_copy"))
    return;
  const std::tuple range(patch.region, patch.from, patch.to);
  const auto known = overwritten_.find(range);
  if ((known == overwritten_.end() || known->second.order() < patch.order()) &&
      overlay_.fate(patch) == Fate::shown)
    overwritten_[range] = patch;
}

// If a version has a rival with another range, it stays, because its removal could change which writes count.
// The writes that have won against that version stay, too.
void RangeVersions::replace(std::vector<Patch> earlier, Patch& write) {
  sort_by_write(earlier);
  std::vector<const Patch*> contested;
  size_t lasting = 0;
  const Patch* previous = nullptr;
  for (const Patch& patch : earlier) {
    if (patch.first != patch.from || patch.is_bit() || patch.region != region_ || patch.is_copy() ||
        overlay_.fate(patch) != Fate::shown)
      continue;
    previous = &patch;
    ++lasting;
  }
  const bool follows_transient = previous != nullptr && previous->role == Patch::Role::transient;
  if (lasting >= kLastingVersions + (follows_transient ? 1 : 0) && !write.is_bit() && !write.is_append())
    write.role = Patch::Role::transient;
  const Patch* replaced = follows_transient && write.role == Patch::Role::transient ? previous : nullptr;
  Fate fate = Fate::shown;
  bool stays = true;
  for (const Patch& patch : earlier) {
    if (patch.first == patch.from) {
      fate = overlay_.fate(patch);
      stays = fate == Fate::shown && !patch.is_bit() && &patch != replaced;
      const auto is_rival = [&patch](const Patch* other) { return other->is_concurrent_with(patch); };
      if (!stays &&
          ((patch.role == Patch::Role::start && fate == Fate::moot) || overlay_.has_unequal_rival(patch))) {
        contested.push_back(&patch);
        stays = true;
      }
      stays = stays || std::ranges::any_of(contested, is_rival) || canary("rewrites_pile_up");
    }
    if (stays) continue;
    delta_.parts.push_back(patch.removal());
    if (fate == Fate::lost) lost_.add(overlay_, Patch(patch));
  }
}

// The writes of this draft arrive with the copy, and so need no holes.
void RangeVersions::add_holes(Patch& piece) const {
  overlay_.close_lost_holes(piece);
  overlay_.visit_ranges_between(piece.first, piece.end(), [&](Patch&& later) {
    if (later.stamp <= piece.stamp || key_.replica().is_provisional(later.writer()) ||
        overlay_.fate(later) != Fate::shown)
      return true;
    later.original = later.writer();
    later.role = Patch::Role::copy;
    piece.holes.push_back(std::move(later));
    return true;
  });
  std::ranges::stable_sort(piece.holes, {}, &Patch::from);
}

// A copy is needed while a write of this region has seen it, and has not seen the next copy.
void RangeVersions::remove_unneeded(std::vector<Patch> copies, const Patch& latest,
                                    const std::vector<Patch>& own_writes) {
  sort_by_write(copies);
  for (auto first = copies.begin(); first != copies.end();) {
    const auto end =
        std::find_if(first, copies.end(), [&](const Patch& one) { return one.order() != first->order(); });
    const auto needs_it = [&](const Patch& write) {
      return write.has_seen(*first) && !write.has_seen(end != copies.end() ? *end : latest);
    };
    const bool stays = std::ranges::any_of(own_writes, needs_it) || overlay_.has_unequal_rival(*first);
    for (; first != end; ++first)
      if (!stays) delta_.parts.push_back(first->removal());
  }
}

void RangeVersions::copy(const Patch& version, std::vector<Patch>& copies) {
  const auto is_no_substitute = [&](Patch&& other) {
    return !is_own_copy(other) || !are_versions_of_one_range(other, version) || other.stamp != version.stamp;
  };
  if (!overlay_.visit_ranges_between(version.from, version.from + 1, is_no_substitute)) return;
  std::vector<Patch> outdated, own_writes;
  overlay_.visit_ranges_between(version.from, version.to, [&](Patch&& other) {
    if (other.order() == version.order()) {
      add_holes(other);
      other.original = other.writer();
      other.role = Patch::Role::copy;
      other.keeper = region_;
      other.dot = delta_.dot();
      copies.push_back(std::move(other));
    } else if (other.region == region_ && !other.is_copy()) {
      own_writes.push_back(std::move(other));
    } else if (is_own_copy(other) && are_versions_of_one_range(other, version) &&
               other.stamp < version.stamp) {
      outdated.push_back(std::move(other));
    }
    return true;
  });
  remove_unneeded(std::move(outdated), version, own_writes);
}

std::map<uint64_t, std::vector<Patch>> RangeVersions::finish() {
  lost_.journal(delta_, key_.deadline());
  std::map<uint64_t, std::vector<Patch>> copies;
  for (const auto& [range, version] : overwritten_) copy(version, copies[layer_in(version.row.id)]);
  std::erase_if(copies, [](const auto& of_layer) { return of_layer.second.empty(); });
  return copies;
}

}  // namespace atolldb::crdt
