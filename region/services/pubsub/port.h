#pragma once
// What the broker needs of the node around it. The engine implements this interface, and so do tests.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "region/request/request.h"

namespace atolldb::pubsub {

// Where the response to a request goes.
struct Caller {
  Bytes client;
  uint64_t correlation = 0;
};

class Port {
 public:
  struct Peer {
    NodeNumber node{};
    uint64_t process = 0;  // names the node's last process that was heard to have joined; 0: none
    bool local = false;    // of this node's region
    bool up = false;       // That process is heard, and hears this node.
    Duration delay;        // A message and its reply may be queued on a slow link for so long.
  };

  virtual ~Port() = default;

  // Names this node's process as its peers do. It is 0 while the node cannot take part in pub/sub.
  virtual uint64_t process() const = 0;
  // Requires: process() is 0. Returns the reason as a sentence for clients.
  virtual std::string why_unavailable() const = 0;
  // The process has only just begun, and may not have heard of all nodes that run.
  virtual bool is_starting() const = 0;
  // Returns all other nodes of the cluster.
  virtual std::vector<Peer> peers() const = 0;
  virtual std::optional<Peer> peer(NodeNumber node) const = 0;

  // The message may be lost, duplicated or overtaken.
  virtual void send(NodeNumber to, BytesView message) = 0;
  virtual void reply(const Caller& to, region::Response&& response) = 0;
};

}  // namespace atolldb::pubsub
