#pragma once
// The history gaps of all regions (docs/internals/replication.md, rule 18). A region's gap has to outlast
// that region's next loss, and has to reach every node that has the region's watermarks. All nodes therefore
// log the gaps that they know, and pass them on. Work owns this object.
//
// Invariants:
// - The gaps are sorted by region and time, and those of one region do not overlap.
// - A gap never shrinks, so all nodes come to the same gaps in whichever order they hear of them.

#include <map>
#include <vector>

#include "region/core/formats/history_gap.h"

namespace atolldb::region {

class LostHistory {
 public:
  // A region's oldest gaps are joined beyond this number, which refuses the sessions between them, too.
  static constexpr size_t kGapsOfRegionMax = 8;

  const std::vector<RegionGap>& all() const { return gaps_; }
  bool contains(RegionId region, crdt::Hlc stamp) const;
  // Returns false if the known gaps contain this gap already.
  bool add(RegionGap added);
  // Adds the present gap that a node of another region has reported of its own region. That region may have
  // withdrawn the end of a gap, because its clock was ahead or an older disk has returned. Later timestamps
  // therefore do not count as lost, until the region's gaps grow again.
  void note_present(RegionId region, const HistoryGap& gap);

  // Returns whether all() or lasting_ends() have changed since the last call.
  bool take_unlogged(crdt::Hlc now);
  // Returns the ends of present gaps that may outlast a restart. An end qualifies when all gaps of its region
  // lie in the past. Any further loss then makes the gaps grow, so the end cannot hide that loss.
  GapEnds lasting_ends() const;
  void restore(const std::vector<RegionGap>& gaps, const GapEnds& ends);

 private:
  struct End {
    crdt::Hlc stamp;
    bool is_lasting = false;
  };

  std::vector<RegionGap> gaps_;
  std::map<RegionId, End> ends_;
  bool has_unlogged_ = false;
};

}  // namespace atolldb::region
