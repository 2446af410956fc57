#pragma once
// Decides which patches of a string count (rule 84 of docs/internals/replication.md). The decision depends
// only on the stored rows, so all replicas agree. tests/model/extent_model.py is the executable
// specification.
//
// The constructor reads the last row of each area, and both ends of each run. All positions count bits.

#include <map>
#include <optional>
#include <vector>

#include "crdt/replica/extent_patch.h"

namespace atolldb::crdt {

enum class Fate : uint8_t {
  shown,
  lost,
  moot,  // The patch does not count, and is no conflict.
};

class Overlay {
 public:
  struct Run {
    uint64_t layer = 0;
    uint32_t number = 0;
    // The stored appends lie between `start` and `end`, and those before `shown` count.
    uint64_t start = 0, shown = 0, end = 0;
    Patch first = {}, last = {};
    std::vector<Patch> cuts = {};
    bool is_waiting = false;  // The bytes before the run may still arrive.
    NodeNumber winner = {};   // A write of this node has displaced the appends from `shown` on.

    uint64_t cut() const;
    // Returns the part that makes the loss of the run's end final.
    Part new_cut(const Dot& dot) const;
  };

  Overlay() = default;
  // Only the set bits of the `rootless` layers count. The extents reach up to `base_end`, and no append can
  // begin before `base_tail`. The key must outlive the object.
  Overlay(const KeyRows& key, const std::vector<uint64_t>& layers, const std::vector<uint64_t>& rootless,
          uint64_t base_end, uint64_t base_tail);

  bool empty() const { return areas_.empty() && runs_.empty(); }
  // The runs ascend by their start.
  const std::vector<Run>& runs() const { return runs_; }
  // Returns the end of the extents, or of the last patch that counts.
  uint64_t end() const;
  Fate fate(const Patch& patch) const;
  // Returns the node of a write against which the patch has lost, or 0 if that node is unknown.
  NodeNumber winner_over(const Patch& lost) const;
  // Returns whether an earlier patch has written the same bytes into the empty string. Only the earliest of
  // such equal patches counts.
  bool repeats_start(const Patch& patch) const;
  // Removes those holes from a copy whose writes do not count.
  void close_lost_holes(Patch& patch) const;
  // Returns false only if all ranges and bits count, or are moot.
  bool may_lose_ranges() const;
  // Returns whether the patch decides about a write of other bits, or depends on such a write.
  bool has_unequal_rival(const Patch& patch) const;

  // The next four functions return false if the visitor has done so, and visit patches of any fate.
  // This visits all patches that write any of the bits, in no particular order.
  bool visit_between(uint64_t from, uint64_t to, const PatchVisitor& visit) const;
  // This omits the appends.
  bool visit_ranges_between(uint64_t from, uint64_t to, const PatchVisitor& visit) const;
  // This visits the patches outside runs in row order, from the row `first` on.
  bool visit_ranges_from(const RowId& first, const PatchVisitor& visit) const;
  // This visits the run's appends that begin at `from` or later, in order.
  bool visit_run(const Run& run, uint64_t from, const PatchVisitor& visit) const;

  // Returns the patches of these bits that count, in the order in which they apply.
  std::vector<Patch> shown_between(uint64_t from, uint64_t to) const;
  // Returns the first extent from `slot` on that may have a patch, or a slot behind kLastSlot.
  uint64_t next_slot(uint64_t slot) const;

 private:
  struct Area {
    uint64_t layer = 0, shape = 0;
    uint16_t region = 0;
    uint64_t last_bit = 0;  // The last patch begins here.

    uint64_t slot(uint64_t bit) const { return area_slot(shape, region, bit); }
    bool is_of(Patch::Kind kind) const { return shape == static_cast<uint64_t>(kind); }
    bool has_bits() const { return is_of(Patch::Kind::set_bit) || is_of(Patch::Kind::clear_bit); }
  };

  void survey(uint64_t layer, uint64_t last_slot);
  void add_run(uint64_t layer, Patch&& last);
  bool check_support(Run& run) const;
  void decide_forks(uint64_t base_tail);
  void yield_to_ranges(Run& run);
  const Run* find_run(uint32_t number) const;
  bool is_supported(const Patch& patch) const;
  bool scan(const Area& area, uint64_t first, uint64_t last, const PatchVisitor& visit, size_t at_once) const;
  bool visit_area(const Area& area, uint64_t from, uint64_t to, const PatchVisitor& visit) const;
  bool visit_appends(const Run& run, uint64_t from, uint64_t to, const PatchVisitor& visit) const;
  bool visit_foreign(const Patch& patch, const PatchVisitor& visit) const;
  std::vector<Patch> equal_starts(const Patch& patch) const;
  Fate fate_among_rivals(const Patch& patch) const;

  const KeyRows* key_ = nullptr;
  uint64_t base_end_ = 0;
  std::vector<Area> areas_;
  std::vector<Run> runs_;
  std::map<uint32_t, size_t> index_of_run_;
  std::map<uint64_t, DotSet> deleted_;  // Each rootless layer has the dots that its removals have seen.
  mutable std::map<decltype(Patch().order()), Fate> fates_of_wide_;
};

// Returns whether a layer without a root has a set bit that no delete has seen.
bool has_surviving_bits(const KeyRows& key, uint64_t layer);

}  // namespace atolldb::crdt
