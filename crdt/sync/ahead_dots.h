#pragma once
// The dots that syncs and repairs have put into rows, but that the replica's version vector still lacks.
// While there are such dots, a clear must read every row, and digests cannot be compared.
//
// Invariant: unless is_unknown(), each such dot is in this set, and its leaf is marked. The set may also hold
// dots that the version vector has covered since.

#include <utility>
#include <vector>

#include "crdt/deltas/difference.h"
#include "crdt/deltas/part.h"

namespace atolldb::crdt {

class AheadDots {
 public:
  AheadDots() = default;
  // Restores the dots from a checkpoint. Checkpoints do not store the leaves, so all leaves are marked.
  // `unknown` means that the checkpoint is from an older version, which does not store the dots either.
  AheadDots(DotSet&& dots, bool unknown) : dots_(std::move(dots)), unknown_(unknown) {
    if (!dots_.empty()) leaves_.set();
  }

  bool is_unknown() const { return unknown_; }
  // In the following functions, `clock` is the replica's version vector.
  bool any(const DotSet& clock) const { return unknown_ || !clock.covers(dots_); }
  DotSet dots(const DotSet& clock) const { return minus(dots_, clock); }
  Leaves leaves(const DotSet& clock) const { return any(clock) ? leaves_ : Leaves(); }

  // Records dots that the version vector is certain to get. Rows bring their dots in random order, so add()
  // alone would split the set into as many intervals as the partition has rows.
  void expect(const DotSet& dots) { dots_.join(dots); }
  // Records that the leaf already lacks rows which some of `dots` will remove.
  void expect(const DotSet& dots, uint32_t leaf) {
    expect(dots);
    leaves_.set(leaf);
  }
  void expect(const Dot& dot, uint32_t leaf) {
    dots_.insert(dot);
    leaves_.set(leaf);
  }
  // Records the dots of parts that were merged without advancing the version vector.
  void add(const DotSet& clock, uint32_t leaf, const std::vector<Part>& parts) {
    dots_.subtract(clock);
    if (dots_.empty()) leaves_.reset();
    const auto note = [&](const Dot& dot) {
      if (clock.contains(dot)) return;
      dots_.insert(dot);
      leaves_.set(leaf);
    };
    for (const Part& part : parts) {
      for (const Live& l : part.live)
        if (!l.standing) note(l.dot);
      for (const Timer& timer : part.timers) note(timer.dot);
      for (const Fence& fence : part.fences) note(fence.dot);
    }
  }

 private:
  DotSet dots_;
  bool unknown_ = false;
  Leaves leaves_;
};

}  // namespace atolldb::crdt
