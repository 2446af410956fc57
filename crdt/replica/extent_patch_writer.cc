#include "crdt/replica/extent_patch_writer.h"

#include <algorithm>
#include <string>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "crdt/encoding/packed_dots.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {
namespace {

// If a write loses, the earlier versions of its range show again. A rewrite keeps so many of the oldest
// unfolded versions, and the latest one.
constexpr size_t kOldestVersionsKept = 3;

std::vector<Patch> patches_of_write(const Patch& write) {
  Patch shared = write;
  shared.bytes = Bytes();
  std::vector<Patch> patches;
  for (shared.first = write.from; shared.first < write.to; shared.first = shared.end())
    patches.emplace_back(shared).bytes = write.bytes.substr(shared.first / 8 - write.from / 8,
                                                            bytes_for_bits(shared.end()) - shared.first / 8);
  return patches;
}

// Makes the write depend on the last run that it changes or follows, and returns that run.
const Overlay::Run* rest_on_run(const Overlay& overlay, Patch& write) {
  const Overlay::Run* parent = nullptr;
  for (const Overlay::Run& run : overlay.runs())
    if (run.start < std::min(run.shown, write.to) && write.from < run.shown + (write.is_append() ? 1 : 0))
      parent = &run;
  if (parent == nullptr) return nullptr;
  write.parent = parent->number;
  write.need = std::min(parent->shown, write.to);
  return parent;
}

void choose_run(const Overlay& overlay, const Overlay::Run* parent, uint64_t layer, Patch& append,
                Delta& delta) {
  if (parent != nullptr && parent->layer == layer && parent->shown == parent->end && parent->cuts.empty() &&
      parent->last.dot.actor == append.dot.actor) {
    append.run = parent->number;
    delta.after.insert(parent->last.dot);
    return;
  }
  append.run = static_cast<uint32_t>(hash_of(to_string(append.dot), std::to_string(append.from)).low);
  while (append.run == 0 || std::ranges::count(overlay.runs(), append.run, &Overlay::Run::number) > 0)
    ++append.run;
}

// `earlier` has the patches with the range of a new write. If one of them has a rival with another range, it
// stays, because its removal could change which writes count. So do its winners.
void replace_versions(const Overlay& overlay, std::vector<Patch>&& earlier, LostPatches& lost, Delta& delta) {
  std::ranges::sort(earlier, {}, [](const Patch& patch) { return std::pair(patch.order(), patch.first); });
  std::vector<const Patch*> contested;
  size_t versions = 0;
  Fate fate = Fate::shown;
  bool stays = true;
  for (const Patch& patch : earlier) {
    if (patch.first == patch.from) {
      fate = overlay.fate(patch);
      stays = fate == Fate::shown && !patch.is_bit() &&
              (++versions <= kOldestVersionsKept || patch.order() == earlier.back().order());
      const auto is_rival = [&patch](const Patch* other) { return other->is_concurrent_with(patch); };
      if (!stays && overlay.has_unequal_rival(patch)) {
        contested.push_back(&patch);
        stays = true;
      }
      stays = stays || std::ranges::any_of(contested, is_rival) || canary("rewrites_pile_up");
    }
    if (stays) continue;
    delta.parts.push_back(patch.removal());
    if (fate == Fate::lost) lost.add(Patch(patch));
  }
}

}  // namespace

void PatchWriter::add(Patch::Kind kind, uint64_t from, uint64_t to, BytesView bytes) {
  Patch& write = writes_[{from, to}];
  write = {.kind = kind, .from = from, .to = to, .bytes = Bytes(bytes), .stamp = Hlc{++count_}};
  // The neighbouring bits must not make equal fields differ.
  write.bytes.front() = static_cast<char>(write.bytes.front() & 0xff >> from % 8);
  write.bytes.back() = static_cast<char>(write.bytes.back() & 0xff << (8 - to % 8) % 8);
  if (kind == Patch::Kind::range || kind == Patch::Kind::increment)
    write.digest = hash_of({}, write.bytes).low;
  length_ = std::max(length_, bytes_for_bits(to));
}

void PatchWriter::apply(uint64_t offset, Bytes& out) const {
  std::map<Hlc, const Patch*> nearby;
  for (auto at = writes_.lower_bound({8 * (offset - std::min<uint64_t>(offset, sizeof(uint64_t))), 0});
       at != writes_.end() && at->second.from < 8 * (offset + out.size()); ++at)
    nearby[at->second.stamp] = &at->second;
  for (const auto& [number, write] : nearby)
    for (const Patch& patch : patches_of_write(*write)) patch.apply(offset, out);
}

// The writes of a draft share one dot, so each needs rows of its own. The timestamp chooses the rows.
void PatchWriter::add_patches(const KeyState& key, uint64_t layer, const Patch& write, bool may_collide,
                              Delta& delta) {
  std::vector<Patch> patches = patches_of_write(write);
  const auto is_taken = [&](const Patch& patch) {
    return rows_.contains(patch.row) || (may_collide && !key.stored(patch.row).live.empty());
  };
  do {
    for (Patch& patch : patches) {
      patch.stamp = next_stamp_;
      patch.row = patch.row_in(layer);
    }
    ++next_stamp_.value;
  } while (!write.is_append() && std::ranges::any_of(patches, is_taken));
  for (const Patch& patch : patches) {
    delta.parts.push_back(patch.addition());
    if (writes_.size() > 1) rows_.insert(patch.row);
  }
}

void PatchWriter::finish(const KeyState& key, const ExtentString& string, uint64_t layer, Hlc hlc,
                         Delta& delta) {
  const Overlay& overlay = string.overlay();
  const Dot dot = delta.dot();
  DotSet known =
      restrict_to(key.clock(), [&dot](const Actor& actor) { return actor.node != dot.actor.node; });
  const auto follow = [this](Hlc stamp) { next_stamp_ = std::max(next_stamp_, Hlc{stamp.value + 1}); };
  next_stamp_ = hlc;
  follow(string.base().stamp());
  // No read has shown a range that has overtaken its root, so a write of its bytes is concurrent with it.
  if (!key.rootless_layers().empty()) {
    const Overlay early(key, key.rootless_layers(), {}, 0, 0);
    for (const auto& [range, write] : writes_)
      early.visit_between(write.from, write.to, [&](Patch&& unseen) {
        if (!unseen.is_bit()) known.erase(unseen.dot);
        follow(unseen.stamp);
        return true;
      });
  }
  Bytes seen;
  Writer writer(seen);
  write_packed(writer, known);
  std::map<Hlc, Patch*> in_order;
  for (auto& [range, write] : writes_) in_order[write.stamp] = &write;
  LostPatches lost;
  for (const auto& numbered : in_order) {
    Patch& write = *numbered.second;
    write.region = raw(key.replica().origin().region);
    write.dot = dot;
    std::vector<Patch> versions;
    bool may_collide = false;
    if (write.kind != Patch::Kind::growth) {
      write.seen = seen;
      const Overlay::Run* parent = rest_on_run(overlay, write);
      if (parent != nullptr) follow(parent->last.stamp);
      if (write.is_append()) choose_run(overlay, parent, layer, write, delta);
      overlay.visit_between(write.from, write.to, [&](Patch&& other) {
        follow(other.stamp);
        may_collide = may_collide || key.replica().is_provisional(other.dot);
        if (other.has_range_of(write) && !other.is_append()) versions.push_back(std::move(other));
        return true;
      });
    }
    replace_versions(overlay, std::move(versions), lost, delta);
    add_patches(key, layer, write, may_collide, delta);
  }
  lost.journal(delta, key.deadline());
  // The marks of other nodes stay, because a delete may see this change without seeing theirs.
  Part& mark = delta.parts.emplace_back(mark_of_patches(key, layer, dot));
  mark.extra = restrict_to(mark.extra, [&dot](const Actor& actor) { return actor.node == dot.actor.node; });
}

}  // namespace atolldb::crdt
