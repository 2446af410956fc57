#pragma once
// Divides slow disks between local clients and background work (rule 81 of docs/internals/replication.md).
// While the disks keep up, nothing waits. Otherwise each kind of background work may write only a fixed
// fraction of what the node logs, and a trickle if the node logs nothing. Work owns this object.

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>

#include "crdt/base/ids.h"
#include "storage/interface/write_throttle.h"

namespace atolldb::region {

class Members;
struct NodeState;

class DiskShares {
 public:
  enum class Use : uint8_t { stream, sync_fetch, sync_merge };

  // Returns whether an update of another region may enter a partition that has these replicas.
  bool allows_stream(const NodeState& node, const Members& members) const;
  bool own_disk_allows_stream(const NodeState& node) const;
  bool allows_sync(const NodeState& node, Use use) const;
  void spend(const NodeState& node, Use use, size_t bytes);

  // Gives new writes one portion for each merge step that a peer has reported. Call this in every tick.
  void follow_peers(const NodeState& node);
  // Returns whether a new write waits, because its quorum needs a peer whose portions are used up.
  bool peers_throttle(const NodeState& node, const Members& members) const {
    return !throttles_.empty() && needs_throttled_peer(node, members);
  }

 private:
  bool has_credit(const NodeState& node, Use use) const;
  bool needs_throttled_peer(const NodeState& node, const Members& members) const;

  std::array<int64_t, 3> paid_at_{};  // Each use may continue when the node's earnings reach this count.
  std::map<NodeNumber, storage::WriteThrottle> throttles_;  // for the peers that are in a long merge
};

}  // namespace atolldb::region
