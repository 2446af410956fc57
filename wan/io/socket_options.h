#pragma once
// The options that every TCP socket of a node has, and the message for a failure to listen.

#include <string>
#include <string_view>

#include "topology/topology.h"

namespace zmq {
class socket_t;
}

namespace atolldb::wan {

// Bytes on the wire around a frame: CURVE's MESSAGE command and the envelope.
inline constexpr int64_t kWireOverheadBytes = 128;

// Handshakes that do not finish are closed (hazard 33), connections to a host that is gone are noticed
// within four seconds, received messages are bounded in size.
//
// TCP notices, and not ZMTP's heartbeats: ZeroMQ 4.3 aborts the process when one is due, or is to be
// answered, on a connection that broke while its input was stopped for a full queue.
void set_tcp_options(zmq::socket_t& socket, int64_t message_bytes_max);

// Says why an address cannot be bound. `what` names the address, as in "peer", and `error` is an errno.
std::string bind_failure(const topology::Address& address, std::string_view what, int error);

}  // namespace atolldb::wan
