#pragma once
// Asks the kernel how far a TCP connection has come. A large message takes seconds or minutes on a slow
// link, and only the kernel can tell that transfer from a connection that carries nothing.

#include <cstdint>
#include <optional>

#include "crdt/base/time.h"

namespace atolldb::topology {

struct TcpProgress {
  uint64_t acknowledged_bytes = 0;  // sent, and acknowledged by the other kernel
  uint64_t received_bytes = 0;
  uint64_t unsent_bytes = 0;  // written to the socket, and not transmitted yet
  Duration since_sent;        // since data was last transmitted; keepalive probes do not count
  Duration since_received;    // since data last arrived
  Duration least_round_trip;  // of the last minutes
};

// Returns nothing if `fd` is not a TCP socket, or if the system does not keep these figures.
std::optional<TcpProgress> tcp_progress(int fd);

// Returns the port at this end of a connection, or nothing if `fd` is not an IP socket.
std::optional<uint16_t> local_port(int fd);

}  // namespace atolldb::topology
