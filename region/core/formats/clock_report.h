#pragma once
// Defines how a node reports and logs its time (docs/internals/replication.md, rule 67).

#include <cstdint>

#include "crdt/causality/lead.h"

namespace atolldb::region {

// Holds the decision that the nodes of a region have made about their time.
struct TimeDecision {
  uint64_t version = 0;  // Each change raises this number. It is 0 for a guess that few nodes have made.
  crdt::Lead lead;
  bool is_confirmed = false;  // A majority of the cluster's clocks has shown the agreed time.
  bool is_shared = false;     // Another region has had the same data time, or the cluster has one region.
  void fields(auto& io) { io(version, lead.ms, lead.surplus_ms, lead.shrunk_at_ms, is_confirmed, is_shared); }
  friend bool operator==(const TimeDecision&, const TimeDecision&) = default;
};

struct AskClock {
  uint32_t process = 0;
  uint64_t asked_ns = 0;  // the sender's monotonic clock
  bool has_news = false;  // The sender's decision has changed, so the receiver should ask in return.
  void fields(auto& io) { io(process, asked_ns, has_news); }
};

struct ClockAnswer {
  AskClock question;
  bool has_time = false;  // If this is false, the sender is joining, and the other fields come from its log.
  bool is_imposed = false;  // An operator wants all regions to take the sender's data time.
  uint64_t wall_ms = 0;
  uint64_t agreed_ms = 0;  // Without `has_time`, this is the wall clock, corrected by its logged offset.
  uint64_t data_ms = 0;    // Without `has_time`, this is the logged data time.
  uint64_t stamp_ms = 0;   // the highest timestamp of the sender's hybrid logical clock
  TimeDecision decision;
  void fields(auto& io) {
    io(question, has_time, is_imposed, wall_ms, agreed_ms, data_ms, stamp_ms, decision);
  }
};

// Nodes of format 15 exchange their times in the headers of frames.
struct ClockReport {
  // Frames normally omit the report. The sender's wall clock then shows its confirmed time, without a lead.
  bool is_present = false;
  uint64_t agreed_ms = 0;  // This is 0 unless the sender's time is confirmed.
  uint64_t lead_ms = 0;
  uint64_t stalled_at_ms = 0;  // the sender's highest timestamp if that is far in the future, or 0
  // A sender that waits to join after a reboot had logged `lead_ms` at this data time. Otherwise this is 0.
  uint64_t logged_ms = 0;
};

// The clocks of a node, all read at one moment.
struct ClockRecord {
  uint64_t boot = 0;          // Host::boot_id
  uint64_t monotonic_ms = 0;  // This includes the time for which the machine was suspended.
  uint64_t wall_ms = 0, agreed_ms = 0, lead_ms = 0;
  bool has_decision = false;  // Format 15 has no decision, and logs only a confirmed time.
  TimeDecision decision = {};
  void fields(auto& io) {
    io(boot, monotonic_ms, wall_ms, agreed_ms, lead_ms);
    io.behind(has_decision, has_decision, decision);
  }
};

}  // namespace atolldb::region
