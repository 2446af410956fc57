#pragma once
// Connects the audit trail with the node. It carries the trail's gossip, and records what the node observes:
// failovers, lost regions and changes of the topology. The engine owns and drives this object.
//
// All nodes of a region observe the same failure. They wait in the order of their numbers, and a node records
// its observation only if the trail does not have it by then. One failure is therefore one event, also if the
// first observer fails too.

#include <map>

#include "region/core/node.h"
#include "region/services/audit/gossip.h"

namespace atolldb::node {

class AuditPort {
 public:
  AuditPort(const region::NodeState& state, services::PeerPort& peers, audit::Trail& trail)
      : state_(state), peers_(peers), trail_(trail), gossip_(trail, peers), revision_(state.revision) {}

  void handle_tick();
  Status handle_message(NodeNumber from, BytesView message) { return gossip_.handle_message(from, message); }
  // The node may have adopted a topology from a peer or a steward.
  void handle_revision() { note_revision({}); }
  // The node may have adopted a topology from a client.
  void handle_sent_file() { note_revision(trail_.take_file_sender()); }
  // The node proposes `next`, in which the sender of a join token has claimed its invitation.
  void handle_claim(const topology::Revision& next);
  void flush() {
    if (trail_.has_unsent() && !state_.own.joining) gossip_.push();
  }

  audit::Page find(const audit::Query& query) const;
  uint64_t last_backup_ms() const { return trail_.last_backup_ms(); }

 private:
  void note_revision(const audit::Actor& actor);
  void look_at_nodes();
  void look_at_regions();
  void look_at_itself();
  std::string failure_of(const region::Peer& peer) const;
  void observe(audit::Event&& event, Duration delay = {});
  bool is_recorded(const audit::Event& event) const;

  const region::NodeState& state_;
  const services::PeerPort& peers_;
  audit::Trail& trail_;
  audit::Gossip gossip_;
  topology::Revision revision_;
  std::map<std::string, audit::Actor> claimants_;  // These machines await the next revision, by their keys.
  // These say whether a node or region answered at the last look. One that has never answered is missing.
  std::map<NodeNumber, bool> nodes_;
  std::map<RegionId, bool> regions_;
  bool is_full_ = false, is_resyncing_ = false, has_loss_ = false;
  std::multimap<Instant, audit::Event> observed_;  // by the time at which they are due
  Instant next_look_{INT64_MIN}, next_ask_{INT64_MIN};
};

}  // namespace atolldb::node
