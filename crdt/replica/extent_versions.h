#pragma once
// Bounds the unfolded versions of a range that is written again and again (rule 84 of
// docs/internals/replication.md). PatchWriter uses one object for each command.
//
// Suppose that one region rewrites a range several times, while another region concurrently overwrites that
// range and wins. Reads must then show the version that the winning write had seen, wherever that write has
// not covered it. The rewriting region cannot know which version that is, and removes its intermediate
// (*transient*) versions anyway. The winning write therefore carries a copy of the transient version that it
// has seen.

#include <map>
#include <tuple>
#include <vector>

#include "crdt/replica/extent_losses.h"

namespace atolldb::crdt {

class RangeVersions {
 public:
  // The arguments must outlive the object.
  RangeVersions(const KeyState& key, const Overlay& overlay, Delta& delta);

  // Call this for each stored patch that the command overlaps.
  void note_overwritten(const Patch& patch);
  // Removes the needless ones of the `earlier` patches, which have the range of `write`. May make the write
  // transient.
  void replace(std::vector<Patch> earlier, Patch& write);
  // Journals the removed losers, and returns the copies that each layer needs. They have no rows yet.
  std::map<uint64_t, std::vector<Patch>> finish();

 private:
  bool is_own_copy(const Patch& patch) const { return patch.is_copy() && patch.keeper == region_; }
  void copy(const Patch& version, std::vector<Patch>& copies);
  void add_holes(Patch& piece) const;
  void remove_unneeded(std::vector<Patch> copies, const Patch& latest, const std::vector<Patch>& own_writes);

  const KeyState& key_;
  const Overlay& overlay_;
  Delta& delta_;
  const uint16_t region_;
  LostPatches lost_;
  // This is the latest overwritten version that counts, for each other region and range.
  std::map<std::tuple<uint16_t, uint64_t, uint64_t>, Patch> overwritten_;
};

}  // namespace atolldb::crdt
