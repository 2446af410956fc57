#pragma once
// The interface through which a node's services see their peers, and the types of their messages. The engine
// implements the interface, and so do tests.

#include <optional>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/time.h"

namespace atolldb::services {

namespace message_type {
#define ATOLL_SERVICE_MESSAGE(number, name, ...) inline constexpr uint8_t name = (number);
#include "topology/peer_messages.def"
}  // namespace message_type

class PeerPort {
 public:
  struct Peer {
    NodeNumber node{};
    uint64_t process = 0;  // This names the node's last process that has joined, or is 0.
    bool local = false;    // The peer is in this node's region.
    bool up = false;       // That process is heard, and hears this node.
    // These correspond to `process` and `up`, but include a process that is still joining. Only the users are
    // exchanged with such a process, because it needs them before it admits clients.
    uint32_t heard_process = 0;
    bool reachable = false;
    // Older versions lack these services.
    bool keeps_users = true, keeps_trail = true, keeps_backups = true;
    RegionId region{};
    Duration delay = {};     // A message and its reply may be queued on a slow link for so long.
    Duration distance = {};  // This is the round trip between the sites of this node's region.
  };

  virtual ~PeerPort() = default;

  // Returns all other nodes of the cluster.
  virtual std::vector<Peer> peers() const = 0;
  virtual std::optional<Peer> peer(NodeNumber node) const = 0;
  virtual std::string name_of(NodeNumber node) const = 0;
  // The message may be lost, duplicated or overtaken.
  virtual void send(NodeNumber to, BytesView message) = 0;
};

}  // namespace atolldb::services
