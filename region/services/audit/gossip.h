#pragma once
// Copies the audit trail to all nodes of all regions (rule 63 of docs/internals/replication.md). A node
// pushes each of its events once. Anti-entropy repairs what that misses: a node sends the hashes of its
// buckets to a peer, which answers with the events of the buckets that differ.
//
// Invariants:
// - A node asks each peer again and again, until that peer's process has named the node's own digest.
// - Nodes that know each other to be equal send nothing.

#include <functional>
#include <map>
#include <span>

#include "region/services/audit/trail.h"

namespace atolldb::audit {

class Gossip {
 public:
  struct Peer {
    NodeNumber node{};
    uint64_t process = 0;
  };
  // A message may be lost, duplicated or overtaken.
  using Send = std::function<void(NodeNumber to, BytesView message)>;

  Gossip(Trail& trail, Send send) : trail_(trail), send_(std::move(send)) {}

  void push(std::span<const Peer> peers);
  // Asks the next of the peers that may differ.
  void ask_next(std::span<const Peer> peers);
  static bool is_own(BytesView message);
  // Errc::corrupt.
  Status handle_message(const Peer& from, BytesView message);

 private:
  uint64_t digest() const;
  void answer(NodeNumber to, std::span<const uint64_t> hashes, uint32_t first);

  struct Known {
    uint64_t process = 0, digest = 0;
    uint32_t next_bucket = 0;  // The peer's last answer was full before this bucket.
  };

  Trail& trail_;
  Send send_;
  std::map<NodeNumber, Known> known_;
  size_t turn_ = 0;
};

}  // namespace atolldb::audit
