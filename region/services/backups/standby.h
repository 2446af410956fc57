#pragma once
// Decides when this node runs the writer of the cluster's backup (rule 120 of docs/internals/replication.md).
// The lock of the backup's folder admits only one writer, so a wrong decision costs only a wasted attempt.
//
// Every node stands by. When no writer reports, the nodes try one after the other: first the latest writer,
// then the other nodes of its region, and then the other regions, in which a writer has to save all keys
// again.

#include <optional>

#include "region/services/backups/backup_replica.h"

namespace atolldb::backups {

class Standby {
 public:
  // What the node knows of its own situation.
  struct Situation {
    Instant now;
    uint64_t time_ms = 0;
    bool is_fit = true;  // The node and its region serve requests.
    bool is_stopping = false;
    bool is_cut_off = false;  // The node hears only a minority of the regions.
  };

  Standby(const services::PeerPort& port, NodeNumber self, RegionId region, Replica& replica, Writer& writer)
      : port_(port), self_(self), region_(region), replica_(replica), writer_(writer) {}

  void handle_tick(const Situation& situation);

 private:
  void observe(Instant now);
  void watch_writer(const Situation& situation);
  bool has_to_stop(const Situation& situation);
  void schedule_retry(Instant now, bool has_failed);
  // Returns how long this node leaves the lock to the nodes before it in line.
  Duration wait_for_turn() const;

  const services::PeerPort& port_;
  const NodeNumber self_;
  const RegionId region_;
  Replica& replica_;
  Writer& writer_;

  std::optional<std::pair<uint64_t, NodeNumber>> setting_;  // This is the id of the observed setting.
  uint64_t report_ = 0;                                     // This is the number of the observed report.
  std::string location_;
  NodeNumber latest_writer_{};       // This node has last written to `location_`, or has taken the setting.
  Instant first_turn_;               // The first node in line may start at this time.
  std::optional<uint64_t> running_;  // The writer runs with the setting of this version.
  Instant started_, retry_at_{INT64_MIN}, fit_at_;
  Duration pause_;
  bool has_locked_ = false;        // The running writer has reported, so it has had the lock.
  uint32_t failures_in_lock_ = 0;  // So many writers in a row have had the lock, and have failed.
  // While the node is cut off, it has last given up the lock or heard a majority at `yielded_at_`.
  Instant yielded_at_;
  Duration yields_after_;
  bool is_yielding_ = false;
};

}  // namespace atolldb::backups
