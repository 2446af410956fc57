#pragma once
// Turns the exceptions of cppzmq into results, for the nodes and the client library. cppzmq also throws when
// a signal interrupts a call, even a call that does not block, so these functions repeat such a call.

#include <cerrno>
#include <string>
#include <zmq.hpp>

#include "crdt/base/result.h"

namespace atolldb::topology {

// Returns the error number with which `call` has failed, or 0.
template <typename Call>
int zmq_error_of(const Call& call) {
  while (true) {
    try {
      call();
      return 0;
    } catch (const zmq::error_t& error) {
      if (error.num() != EINTR) return error.num();
    }
  }
}

// The socket drops its unsent messages when it is closed. Errc::io: no socket or descriptor is left.
inline Result<zmq::socket_t> open_socket(zmq::context_t& context, zmq::socket_type type) {
  zmq::socket_t socket;
  if (const int error = zmq_error_of([&] { socket = zmq::socket_t(context, type); }))
    return {Errc::io, std::string("a ZeroMQ socket cannot be opened: ") + zmq_strerror(error)};
  socket.set(zmq::sockopt::linger, 0);
  return socket;
}

// Returns false if no part has arrived.
inline bool try_receive(zmq::socket_t& socket, zmq::message_t& part) {
  zmq::recv_result_t received;
  zmq_error_of([&] { received = socket.recv(part, zmq::recv_flags::dontwait); });
  return received.has_value();
}

// `part` is a message or a buffer. Returns false if the socket has no connection or no room.
template <typename Part>
bool try_send(zmq::socket_t& socket, Part&& part, bool has_more = false) {
  const auto flags =
      zmq::send_flags::dontwait | (has_more ? zmq::send_flags::sndmore : zmq::send_flags::none);
  zmq::send_result_t sent;
  zmq_error_of([&] { sent = socket.send(part, flags); });
  return sent.has_value();
}

// Returns ZMQ_POLLIN and ZMQ_POLLOUT as they hold. The socket also takes the news of its I/O thread.
inline int poll_events(zmq::socket_t& socket) {
  int events = 0;
  zmq_error_of([&] { events = socket.get(zmq::sockopt::events); });
  return events;
}

}  // namespace atolldb::topology
