#pragma once
// Decides one node's time from the clocks that it can read (docs/internals/replication.md, rule 67;
// tests/model/clock_model.py). Once the node has a time, these invariants hold:
//
// - The nodes of a region have the same data time, so a failover changes no TTL.
// - The data time runs at the real speed. It skips ahead only if most of the region's own clocks do and none
//   stays behind, or if an operator asks for that. Any other step of the agreed time changes only the lead.
// - A region whose lead is higher than another region's lead lets its own lead shrink. No region catches up.

#include <optional>

#include "region/core/clocks/clock_survey.h"

namespace atolldb::region {

class TimeKeeper {
 public:
  struct Situation {
    bool is_joining = false;
    std::optional<bool> waits_for_clocks = {};  // see Host
    bool may_lead = true, may_shrink = true;    // No node runs a version that would ignore these.
  };

  explicit TimeKeeper(AgreedTime& published) : published_(published) {}

  void refresh(Now now, const ClockSurvey& survey, const Situation& situation);
  // Adds the time that the monotonic clock has missed (Host::suspended_time). Returns whether there was any.
  bool note_suspended(Duration total);
  // An operator vouches for the running clocks, and wants all regions to go on from the data time `from_ms`.
  // Returns false if the clocks disagree.
  bool repair(Now now, const ClockSurvey& survey, uint64_t from_ms);

  ClockAnswer answer(Now now, uint64_t stamp_ms) const;
  // Returns a record for the log if `last` no longer describes the clocks. `boot` is Host::boot_id.
  std::optional<ClockRecord> next_record(Now now, uint64_t boot, const ClockRecord& last) const;
  void restore(uint64_t boot, const ClockRecord& record);

 private:
  int64_t data() const { return agreed_ + static_cast<int64_t>(decision_.lead.at(time_at(agreed_, now_))); }
  void choose(const ClockSurvey& survey);
  void follow_region(const ClockSurvey& survey);
  bool is_better(const ClockReading& peer, const ClockSurvey& survey) const;
  void correct_drift(const ClockSurvey& survey);
  void follow_clocks(const ClockSurvey& survey);
  void step_to(int64_t target, bool may_skip);
  void follow_stamps(const ClockSurvey& survey);
  void meet_other_regions(const ClockSurvey& survey);
  void set_lead(crdt::Lead lead);
  void set_data(int64_t to);
  void publish(const ClockSurvey& survey);

  AgreedTime& published_;
  Now now_;
  Situation situation_;
  bool has_time_ = false, has_chosen_ = false;
  int64_t agreed_ = 0;  // the offset of the agreed time
  TimeDecision decision_;
  // The node has chosen its time against this offset of its wall clock. The region's clocks alone cannot move
  // the time there, because they have not changed since.
  std::optional<int64_t> distrusted_;
  // The most clocks that the node has heard since all of them last showed its time. A skip needs as many, so
  // that a clock does not lose its objection when its node stops.
  size_t needed_clocks_ = SIZE_MAX;
  // The most clocks of its region that the node has heard since its reboot. An unconfirmed time skips only to
  // a time that as many local clocks show.
  size_t needed_local_clocks_ = SIZE_MAX;
  ClockRecord before_boot_;  // the record of an earlier boot of this machine
  Instant imposed_until_{INT64_MIN};
  int64_t suspended_ms_ = 0;
};

}  // namespace atolldb::region
