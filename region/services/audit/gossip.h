#pragma once
// Copies the audit trail to all nodes of all regions (rule 63 of docs/internals/replication.md). A node
// pushes each of its events once. Anti-entropy repairs what that misses: a node sends the hashes of its
// buckets to a peer, which answers with the events of the buckets that differ.
//
// Invariants:
// - A node asks each peer again and again, until that peer's process has named the node's own digest.
// - Nodes that know each other to be equal send nothing.

#include <map>
#include <span>

#include "region/services/audit/trail.h"
#include "region/services/peer_port.h"

namespace atolldb::audit {

class Gossip {
 public:
  Gossip(Trail& trail, services::PeerPort& port) : trail_(trail), port_(port) {}

  static bool listens(const services::PeerPort::Peer& peer) { return peer.up && peer.keeps_trail; }
  void push();
  // Asks the next of the peers that may differ.
  void ask_next();
  // Errc::corrupt.
  Status handle_message(NodeNumber from, BytesView message);

 private:
  uint64_t digest() const;
  void answer(NodeNumber to, std::span<const uint64_t> hashes, uint32_t first);

  struct Known {
    uint64_t process = 0, digest = 0;
    uint32_t next_bucket = 0;  // The peer's last answer was full before this bucket.
  };

  Trail& trail_;
  services::PeerPort& port_;
  std::map<NodeNumber, Known> known_;
  size_t turn_ = 0;
};

}  // namespace atolldb::audit
