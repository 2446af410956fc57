#pragma once
// One part of a received message.

#include <zmq.h>

#include <deque>
#include <optional>

#include "crdt/base/bytes.h"
#include "crdt/base/retry.h"
#include "wan/io/frame.h"

namespace atolldb::wan {

class Message {
 public:
  Message() { zmq_msg_init(&message_); }
  ~Message() { zmq_msg_close(&message_); }
  Message(const Message&) = delete;
  Message& operator=(const Message&) = delete;

  // Replaces the content. False: nothing has arrived.
  bool receive(void* socket) {
    return retry([&] { return zmq_msg_recv(&message_, socket, ZMQ_DONTWAIT); }) >= 0;
  }
  bool more() const { return zmq_msg_more(&message_) != 0; }
  BytesView bytes() const {
    return {static_cast<const char*>(zmq_msg_data(&message_)), zmq_msg_size(&message_)};
  }
  // What the connection is known for ("User-Id"); null where it is not.
  const char* property(const char* name) const { return zmq_msg_gets(&message_, name); }
  // The TCP socket that the message came over, or -1. ZeroMQ owns it, and may have closed it since.
  int source_fd() const { return zmq_msg_get(&message_, ZMQ_SRCFD); }

 private:
  mutable zmq_msg_t message_;  // ZeroMQ's getters take it as not const
};

// Receives the parts that follow `first`, and returns the body of their frame. Returns nothing unless they
// are an uncompressed frame of at most `bytes_max` that PeerLink has split.
inline std::optional<Bytes> join_parts(const Message& first, void* socket, size_t bytes_max) {
  bool is_valid =
      first.bytes().size() == kFrameHeadBytes + kFramePartBytes && read_head(first.bytes()) == FrameHead{};
  size_t bytes = kFramePartBytes;
  std::deque<Message> rest;
  for (bool has_more = true; has_more;) {
    if (!rest.emplace_back().receive(socket)) return std::nullopt;
    has_more = rest.back().more();
    bytes += rest.back().bytes().size();
    is_valid = is_valid && bytes <= bytes_max && (!has_more || rest.back().bytes().size() == kFramePartBytes);
    if (!is_valid) rest.clear();
  }
  if (!is_valid) return std::nullopt;
  Bytes body;
  body.reserve(bytes);
  body += first.bytes().substr(kFrameHeadBytes);
  for (const Message& part : rest) body += part.bytes();
  return body;
}

}  // namespace atolldb::wan
