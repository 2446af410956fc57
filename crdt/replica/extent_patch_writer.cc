#include "crdt/replica/extent_patch_writer.h"

#include <algorithm>
#include <string>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "crdt/encoding/packed_dots.h"
#include "crdt/replica/extent_versions.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {
namespace {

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

}  // namespace

void PatchWriter::add(Patch::Kind kind, uint64_t from, uint64_t to, BytesView bytes, Patch::Role role) {
  Patch& write = writes_[{from, to}];
  write = {.kind = kind, .role = role, .from = from, .to = to, .bytes = Bytes(bytes), .stamp = Hlc{++count_}};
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

// The writes of a draft share one dot, so each needs rows of its own.
void PatchWriter::add_patches(const KeyState& key, uint64_t layer, std::vector<Patch> patches,
                              bool may_collide, Delta& delta) {
  const auto is_taken = [&](const Patch& patch) {
    return rows_.contains(patch.row) || (may_collide && !key.stored(patch.row).live.empty());
  };
  for (Patch& patch : patches) {
    uint64_t choice = patch.stamp.value;
    do patch.row = patch.row_in(layer, choice++);
    while (!patch.is_append() && is_taken(patch));
    delta.parts.push_back(patch.addition());
    if (writes_.size() > 1 || patch.is_copy()) rows_.insert(patch.row);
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
        if (!unseen.is_bit() && !canary("unshown_range_counts_as_seen")) known.erase(unseen.writer());
        follow(unseen.stamp);
        return true;
      });
  }
  std::map<Hlc, Patch*> in_order;
  for (auto& [range, write] : writes_) in_order[write.stamp] = &write;
  RangeVersions versions(key, overlay, delta);
  for (const auto& numbered : in_order) {
    Patch& write = *numbered.second;
    write.region = raw(key.replica().origin().region);
    write.dot = dot;
    std::vector<Patch> earlier;
    bool may_collide = write.kind == Patch::Kind::growth;
    if (write.kind != Patch::Kind::growth) {
      const Overlay::Run* parent = rest_on_run(overlay, write);
      if (parent != nullptr) follow(parent->last.stamp);
      if (write.is_append()) choose_run(overlay, parent, layer, write, delta);
      overlay.visit_between(write.from, write.to, [&](Patch&& other) {
        follow(other.stamp);
        may_collide = may_collide || key.replica().is_provisional(other.dot);
        if (other.is_copy()) known.insert(other.original);  // A copy may overtake its original.
        versions.note_overwritten(other);
        if (other.has_range_of(write) && !other.is_append()) earlier.push_back(std::move(other));
        return true;
      });
      Writer writer(write.seen);
      write_packed(writer, known);
    }
    versions.replace(std::move(earlier), write);
    write.stamp = Hlc{next_stamp_.value++};
    add_patches(key, layer, patches_of_write(write), may_collide, delta);
  }
  // A copy stays in the layer of its original, so that it ends with that layer's root.
  for (auto& [its_layer, copies] : versions.finish()) {
    add_patches(key, its_layer, std::move(copies), true, delta);
    if (its_layer != layer) renew_mark(key, its_layer, {}, delta);
  }
  renew_mark(key, layer, {}, delta);
}

}  // namespace atolldb::crdt
