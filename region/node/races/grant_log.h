#pragma once
// The recent grants that this node has made as the coordinator of one partition. RaceDetector owns the log.
//
// Invariants:
// - Updates are in the order in which they were logged, so later updates have seen more of other regions.
// - Only updates that were committed in their own epoch are announced or compared. A later coordinator may
//   have superseded any other update.
// - A grant counts as a race at most once, however many notices name its subject.

#include <deque>
#include <functional>
#include <map>
#include <vector>

#include "crdt/causality/dot_set.h"
#include "region/core/state/grant.h"

namespace atolldb::node {

// Describes the grants of one update to another region (docs/internals/formats/peer.md).
struct GrantNotice {
  struct Subject {
    uint64_t hash = 0, from_ms = 0, until_ms = 0;
    void fields(auto& io) {
      io(hash);
      io.behind(until_ms != 0, from_ms, until_ms);
    }
  };
  Dot dot;
  crdt::DotSet seen;  // The update's coordinator had merged these updates of other regions.
  std::vector<Subject> subjects;
  void fields(auto& io) { io(dot, seen, subjects); }
};

class GrantLog {
 public:
  static constexpr size_t kAnnouncedAtOnceMax = 4'096;  // Further grants of one round are never announced.

  void add(const Epoch& epoch, const Dot& dot, crdt::DotSet&& seen, std::vector<region::Grant>&& grants);
  // Takes the partition's highest known epoch and its committed updates.
  void note_committed(const Epoch& highest, const crdt::DotSet& committed);
  void shrink_to(size_t bytes_max);
  size_t bytes() const { return bytes_; }

  bool has_unannounced(RegionId to) const { return first_unannounced(to) < committed_; }
  // Returns the notices of the next updates, as far as the region `to` holds those updates.
  std::vector<GrantNotice> take_notices(RegionId to, const crdt::DotSet& held);
  // Reports the grants that race with a grant in `notices`, unless they have been reported before.
  void report_races(const std::vector<GrantNotice>& notices,
                    const std::function<void(const region::Grant&)>& report);

 private:
  struct Update {
    Dot dot;
    crdt::DotSet seen;
    std::vector<region::Grant> grants;
    size_t raced = 0;  // The grants that have been reported are at the front.
    size_t bytes() const;
  };

  void follow_epoch(const Epoch& epoch);
  size_t first_unannounced(RegionId to) const;

  std::deque<Update> updates_;
  size_t committed_ = 0;  // This many updates at the front are committed. The others belong to `epoch_`.
  Epoch epoch_;
  uint64_t dropped_ = 0;                    // This many committed updates have left the front.
  std::map<RegionId, uint64_t> announced_;  // These positions include the dropped updates.
  size_t bytes_ = 0;
};

}  // namespace atolldb::node
