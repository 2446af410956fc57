#pragma once
// One node's idea of the time (docs/internals/replication.md, rule 67; tests/model/clock_model.py). `Peers`
// owns it. It keeps two times, and the monotonic clock carries both between refreshes:
//
// - The *agreed time* estimates the real time. Clients name absolute times on this scale.
// - The *data time* is the agreed time plus the *lead*. Timestamps and stored expiry times use this scale.
//   The lead is zero until most clocks are set back. It lets TTLs run on, because timestamps cannot fall.
//
// Invariants, once the time is confirmed:
// - Only a majority of all the cluster's clocks, or an operator, moves the agreed time. Nodes that are down
//   count toward the cluster's size, as in Marzullo's algorithm (1984).
// - The data time goes back by more than a minute only to join the data time of the peers.

#include <cstdint>
#include <optional>
#include <vector>

#include "crdt/base/time.h"
#include "region/core/formats/clock_report.h"

namespace atolldb::region {

// Returns a time of day as its distance from this machine's monotonic clock.
inline int64_t offset_of(uint64_t time_ms, Now now) {
  return static_cast<int64_t>(time_ms - static_cast<uint64_t>(now.monotonic.ns / 1'000'000));
}

class AgreedTime {
 public:
  // Clocks agree if they are this close. A node uses its own clock while that is within kOwnClockMs of the
  // agreed time. A clock that jumps therefore takes its node at most 30 s off.
  static constexpr int64_t kAgreeMs = 10'000, kOwnClockMs = 20'000;

  // Holds the report of a peer that is up. Times are offsets, except for the fields of ClockReport.
  struct Reading {
    int64_t clock = 0;
    std::optional<int64_t> agreed;  // This is empty unless the peer's time is confirmed.
    uint64_t lead_ms = 0, stalled_at_ms = 0, logged_ms = 0;
  };
  struct Survey {
    std::vector<Reading> peers = {};
    size_t nodes = 1;       // the size of the cluster
    uint64_t stamp_ms = 0;  // the highest timestamp of this node's hybrid logical clock
    bool is_joining = false;
    bool may_lead = true;  // No node runs a version that would ignore the lead.
  };
  void refresh(Now now, const Survey& survey);
  // Adds the time that the monotonic clock has missed (Host::suspended_time). Returns whether there was any.
  bool note_suspended(Duration total);
  // An operator vouches for the clocks that are up, and lets the data time go on from `stamp_ms`.
  // Requires: is_repairable().
  void repair(Now now, uint64_t stamp_ms);
  bool is_repairable() const { return has_majority_ || is_unanimous_; }

  uint64_t agreed_ms(Now now) const;
  uint64_t data_ms(Now now) const { return agreed_ms(now) + lead_ms_; }
  const uint64_t& lead_ms() const { return lead_ms_; }
  // Returns the data time at which the lead has last changed while this process was serving, or 0.
  uint64_t lead_changed_ms() const { return lead_changed_ms_; }
  // Returns how far this machine's wall clock is ahead of the agreed time.
  int64_t clock_ahead_ms(Now now) const { return agreed_ ? offset_of(now.wall_ms, now) - *agreed_ : 0; }
  // Returns how far the timestamp is ahead of the data time, or 0 if agreeing clocks can explain that.
  uint64_t stall_ms(Now now, uint64_t stamp_ms) const;
  bool is_confirmed() const { return is_confirmed_; }
  // Returns whether a clock contradicts the agreed time, and no majority can settle that.
  bool is_disputed() const { return is_disputed_; }
  // Returns whether the time is a guess that is far from the last time on this node's disk.
  bool is_doubtful(Now now) const;
  // Returns whether the node must not join yet, because a minority of wrong clocks could explain its time.
  bool is_awaited(bool has_lost_disk) const;

  ClockReport report(Now now, uint64_t stamp_ms) const;
  // Returns a record for the log if `last` no longer describes the clocks. `boot` is Host::boot_id.
  std::optional<ClockRecord> next_record(Now now, uint64_t boot, const ClockRecord& last) const;
  void restore(uint64_t boot, const ClockRecord& record);

 private:
  int64_t guess(Now now, const Survey& survey, const std::vector<int64_t>& clocks);
  void resume_lead(Now now, const Survey& survey, bool has_inherited);
  void inherit(int64_t own, const Survey& survey);
  void keep_data_time(const std::vector<Reading>& peers);
  void follow_leads(Now now, const Survey& survey);
  void lead_to(int64_t data);

  std::optional<int64_t> agreed_;  // the offset of the agreed time
  std::optional<int64_t> data_;    // the offset of the data time, if that has been confirmed
  std::optional<int64_t> steady_;  // the offset of this machine's clock when it last matched the agreed time
  int64_t suspended_ms_ = 0;
  uint64_t lead_ms_ = 0, lead_changed_ms_ = 0;
  ClockRecord before_boot_;   // the record of an earlier boot of this machine
  uint64_t earliest_ms_ = 0;  // The disk shows that the agreed time had come this far.
  bool is_confirmed_ = false, has_majority_ = false, is_unanimous_ = false, is_disputed_ = false;
  bool is_backed_ = false;  // At least half of all clocks show the agreed time.
  bool may_lead_ = true, is_joining_ = true;
};

}  // namespace atolldb::region
