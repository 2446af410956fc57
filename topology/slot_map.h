#pragma once
// Tells the clients of the cluster port which node of the region to ask for each slot. The node's SlotOwners
// writes the map, and the Redis port reads it, both on the event loop. The map is only advice, because every
// node can serve every key (docs/internals/replication.md, rule 56).

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/time.h"
#include "topology/topology.h"

namespace atolldb::topology {

// By default, the cluster port is this far above the Redis port.
inline constexpr uint16_t kClusterPortOffset = 6000;

// Returns the partition whose owner also owns the slot. Without placement by slots, the slot's keys lie in
// all partitions, so the result only spreads the clients.
inline PartitionId partition_for_slot(const Placement& placement, uint32_t slot) {
  return placement.is_whole(0) ? placement.partition_of_whole(0) : placement.partition_of_slot(slot);
}

struct SlotMap {
  struct Member {
    NodeNumber number{};
    Address address;  // Clients reach the node's cluster port at this address.
  };
  struct Route {
    uint16_t owner = 0;      // an index into `members`
    bool redirects = false;  // Clients may be sent to the owner, and will not be sent back.
    bool is_led_here = false, is_held_here = false;
    uint64_t last_owned = 0;  // the latest `version` in which this node was the owner
  };

  SlotMap(const Member& self, uint32_t partitions) : members{self}, routes(partitions) {}

  std::vector<Member> members;  // This node comes first. The others are up, and want clients.
  std::vector<Route> routes;    // by partition
  std::vector<Member> parting;  // These nodes are up, and have just lost their last slot.
  uint64_t version = 1;
  uint64_t losses = 0;         // This changes when this node loses a partition, or restarts.
  Instant lost_at;             // This node has last lost a partition at this time.
  uint64_t departures = 0;     // This rises when a former owner has failed, or has finished parting.
  bool is_down = true;         // This node is starting or cut off, so clients should get their map elsewhere.
  bool is_withdrawn = false;   // This node owns nothing, and no other node sends clients to it.
  uint64_t epoch = 0;          // This rises when this node gains a partition, or restarts.
  std::vector<Member> absent;  // These nodes are down, starting or stopping, and may get slots again.
  // Returns the address that another node would announce if it had this node's settings. This may be unset.
  std::function<std::optional<Address>(const Node&)> guess_address;
};

}  // namespace atolldb::topology
