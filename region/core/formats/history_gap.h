#pragma once
// The timestamps that a region may have issued before its present disks existed
// (docs/internals/replication.md, rule 18). A session that names such a timestamp has seen writes that may be
// lost.

#include <cstdint>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/causality/hlc.h"

namespace atolldb::region {

struct HistoryGap {
  crdt::Hlc after;  // Other regions had received everything up to here; 0: no region has said so.
  crdt::Hlc
      before;  // When the region's oldest disk was new; 0: the disk is of a version that did not record it.

  // The gap of a new disk whose node has not joined, and has heard of no older disk.
  static constexpr HistoryGap undecided() { return {{UINT64_MAX}, {UINT64_MAX}}; }
  bool contains(crdt::Hlc stamp) const { return after < stamp && stamp < before; }
  friend bool operator==(const HistoryGap&, const HistoryGap&) = default;
};

struct RegionGap {
  RegionId region{};
  HistoryGap gap;
  void fields(auto& io) { io(region, gap.after, gap.before); }
};

// These are the ends of other regions' present gaps, as those regions have reported them.
using GapEnds = std::vector<std::pair<RegionId, crdt::Hlc>>;

}  // namespace atolldb::region
