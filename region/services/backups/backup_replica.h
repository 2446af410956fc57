#pragma once
// One node's replica of the backups' State. It takes changes, stores them, and copies them to all other nodes
// (rule 120 of docs/internals/replication.md). The engine owns and drives this object.
//
// Invariants:
// - A node sends its whole state to all peers after its own changes, to each new process of a peer, and to
//   one peer after the other. A lost message therefore only delays a change.
// - In a cluster that has never had a backup, nothing is stored or sent.

#include <map>
#include <string>

#include "region/services/backups/backup_host.h"
#include "region/services/peer_port.h"

namespace atolldb::backups {

class Replica {
 public:
  Replica(services::PeerPort& port, NodeNumber self, Host host);

  const State& state() const { return state_; }
  // Returns the version of the setting that this node's disk has.
  uint64_t stored_version() const { return stored_.setting.version; }

  // These functions get the cluster's present time. A new setting takes effect only if this node can store
  // it, but the end of the backups always takes effect.
  Status set(Setting setting, uint64_t time_ms);
  void report(Report report, uint64_t time_ms);
  void forget_reports(uint64_t time_ms);

  // Errc::corrupt, Errc::version.
  Status handle_message(BytesView message);
  void handle_tick(Instant now);

 private:
  void merge(const State& other);
  bool needs_storing() const;
  void send_to_all();
  void send_to(NodeNumber peer);

  services::PeerPort& port_;
  const NodeNumber self_;
  Host host_;
  State state_, stored_;
  std::map<NodeNumber, uint64_t>
      greeted_;  // This has the latest process of each peer that was sent the state.
  size_t turn_ = 0;
  Instant next_round_{INT64_MIN};
};

}  // namespace atolldb::backups
