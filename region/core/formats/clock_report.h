#pragma once
// Defines how a node reports and logs its time (docs/internals/replication.md, rule 67).

#include <cstdint>

namespace atolldb::region {

struct ClockReport {
  // Frames normally omit the report. The sender's wall clock then shows its confirmed time, without a lead.
  bool is_present = false;
  uint64_t agreed_ms = 0;  // This is 0 unless the sender's time is confirmed.
  uint64_t lead_ms = 0;
  uint64_t stalled_at_ms = 0;  // the sender's highest timestamp if that is far in the future, or 0
  // A sender that waits to join after a reboot had logged `lead_ms` at this data time. Otherwise this is 0.
  uint64_t logged_ms = 0;
};

// The clocks of a node whose time is confirmed, all read at one moment.
struct ClockRecord {
  uint64_t boot = 0;          // Host::boot_id
  uint64_t monotonic_ms = 0;  // This includes the time for which the machine was suspended.
  uint64_t wall_ms = 0, agreed_ms = 0, lead_ms = 0;
  void fields(auto& io) { io(boot, monotonic_ms, wall_ms, agreed_ms, lead_ms); }
};

}  // namespace atolldb::region
