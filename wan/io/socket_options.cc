#include "wan/io/socket_options.h"

#include <zmq.hpp>

namespace atolldb::wan {
namespace {

constexpr int kHandshakeMs = 3000;
constexpr int kKeepaliveIdleSeconds = 1;
constexpr int kKeepaliveIntervalSeconds = 1;
constexpr int kKeepaliveProbes = 3;
constexpr int kUnacknowledgedMs = 4000;  // what was sent, by the other kernel
constexpr int kBacklog = 1024;           // a region that comes back connects all at once

}  // namespace

void set_tcp_options(zmq::socket_t& socket, int64_t message_bytes_max) {
  socket.set(zmq::sockopt::handshake_ivl, kHandshakeMs);
  socket.set(zmq::sockopt::tcp_keepalive, 1);
  socket.set(zmq::sockopt::tcp_keepalive_idle, kKeepaliveIdleSeconds);
  socket.set(zmq::sockopt::tcp_keepalive_intvl, kKeepaliveIntervalSeconds);
  socket.set(zmq::sockopt::tcp_keepalive_cnt, kKeepaliveProbes);
  socket.set(zmq::sockopt::tcp_maxrt, kUnacknowledgedMs);
  socket.set(zmq::sockopt::backlog, kBacklog);
  socket.set(zmq::sockopt::maxmsgsize, message_bytes_max + kWireOverheadBytes);
}

std::string bind_failure(const topology::Address& address, std::string_view what, int error) {
  const std::string port = std::to_string(address.port);
  std::string text = std::string(what) + " address " + address.text();
  if (error == EADDRINUSE)
    return text + " is in use: another process listens on port " + port + "; `ss -ltnp 'sport = :" + port +
           "'` shows which one";
  if (error == EADDRNOTAVAIL || error == ENODEV)
    return text +
           " does not belong to this machine; the topology, or [listen] of the node's settings, must name "
           "one of its own";
  if (error == EACCES) return text + " may not be bound by this user (ports below 1024 need a capability)";
  return text + " cannot be bound: " + zmq_strerror(error);
}

}  // namespace atolldb::wan
