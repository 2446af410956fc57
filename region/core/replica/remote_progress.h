#pragma once
// Holds the progress of replication between this partition and the other regions, as wan/core reports it.
// The watermarks are stored on disk (received_watermarks.h), because a failed region cannot report them
// again.

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"

namespace atolldb::region {

class RemoteProgress {
 public:
  using Covered = std::vector<std::pair<RegionId, crdt::Hlc>>;

  // Returns each region's watermark: all updates of that region up to this timestamp are committed here.
  const std::map<RegionId, crdt::Hlc>& covered() const { return covered_; }
  crdt::Hlc covered_of(RegionId region) const {
    const auto at = covered_.find(region);
    return at == covered_.end() ? crdt::Hlc{} : at->second;
  }
  // Raises a region's watermark. Returns false if the watermark was that high already.
  bool cover(RegionId region, crdt::Hlc stamp) {
    crdt::Hlc& covered = covered_[region];
    if (stamp <= covered) return false;
    covered = stamp;
    has_unlogged_ = true;
    return true;
  }
  void cover(const Covered& watermarks) {
    for (const auto& [region, stamp] : watermarks) cover(region, stamp);
  }
  // Returns whether a watermark has risen since the last call.
  bool take_unlogged() { return std::exchange(has_unlogged_, false); }
  void forget_watermarks() { covered_.clear(); }

  // Records the version vector of a region's latest watermark.
  void note_held(RegionId region, const crdt::DotSet& dots) { held_[region] = dots; }
  bool is_held_by(RegionId region, const crdt::DotSet& dots) const {
    const auto at = held_.find(region);
    return at == held_.end() ? dots.empty() : at->second.covers(dots);
  }

  // Returns the updates of this region that all other regions have.
  const crdt::DotSet& have() const { return have_; }
  void set_have(crdt::DotSet&& dots) {
    have_ = std::move(dots);
    has_news_ = true;
  }
  // Returns whether set_have() was called since the last call of take_news().
  bool has_news() const { return has_news_; }
  bool take_news() { return std::exchange(has_news_, false); }

 private:
  std::map<RegionId, crdt::Hlc> covered_;
  std::map<RegionId, crdt::DotSet> held_;
  crdt::DotSet have_;
  bool has_news_ = false, has_unlogged_ = false;
};

}  // namespace atolldb::region
