#pragma once
// The broker needs these functions of its node. The engine implements this interface, and so do tests.

#include "region/request/request.h"
#include "region/services/peer_port.h"

namespace atolldb::pubsub {

// Where the response to a request goes.
struct Caller {
  Bytes client;
  uint64_t correlation = 0;
};

class Port : public services::PeerPort {
 public:
  // Names this node's process as its peers do. It is 0 while the node cannot take part in pub/sub.
  virtual uint64_t process() const = 0;
  // Requires: process() is 0. Returns the reason as a sentence for clients.
  virtual std::string why_unavailable() const = 0;
  // The process has only just begun, and may not have heard of all nodes that run.
  virtual bool is_starting() const = 0;
  virtual void reply(const Caller& to, region::Response&& response) = 0;
};

}  // namespace atolldb::pubsub
