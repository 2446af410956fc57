#pragma once
// One connection over which a node talks to a peer of another region: a DEALER that connects to the peer's
// ROUTER as CURVE client, and a monitor on it that tells what becomes of it. Nothing ever comes back on it:
// the peer has a link of its own.
//
// A link is used for one try. ZeroMQ connects again after some failures and gives up for good after others (a
// greeting that it does not expect, say), so whoever owns a link replaces it after each of them.
//
// Only a finished connection has a queue (ZMQ_IMMEDIATE), and the queue goes with the connection: what is
// sent to a peer that is away is refused at once instead of arriving out of date.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "topology/zmq_calls.h"
#include "wan/io/counted_message.h"
#include "wan/io/frame.h"
#include "wan/io/send_backlog.h"

namespace atolldb::wan {

inline constexpr size_t kQueueBytesMax = 192u << 20;  // waiting for one peer
inline constexpr int kQueueFramesMax = 65'536;        // Small frames queue up for minutes behind a large one.

class PeerLink {
 public:
  struct Keys {
    std::string own_public, own_secret;  // Z85
  };
  enum class Event : unsigned char {
    up,           // handshake done
    unreachable,  // nobody took the connection
    ended,        // the connection broke, or there was no handshake
  };

  // Starts connecting to `endpoint`, an address in numbers. A routing id must be unique. Errc::io.
  static Result<std::unique_ptr<PeerLink>> open(zmq::context_t& context, const std::string& endpoint,
                                                const std::string& peer_public, const Keys& keys,
                                                BytesView routing_id = {});
  ~PeerLink();

  // Never blocks. False: not connected, or the queue is full; the frame is gone.
  bool send(BytesView frame, FrameKind kind = FrameKind::node);
  // Works like send() for an uncompressed frame, which leaves in parts and without a copy.
  bool send_parts(Bytes&& frame);
  // The next thing that has happened. After all but `up` the link is of no more use.
  std::optional<Event> next_event();
  // How long the oldest unacknowledged byte has waited, if the connection is making progress.
  std::optional<Duration> backlog(Instant now);
  int monitor_fd() const { return monitor_.get(zmq::sockopt::fd); }
  // What is queued is still given this long when the link is closed.
  void set_linger(int milliseconds) { socket_.set(zmq::sockopt::linger, milliseconds); }

 private:
  bool send_part(BytesView head, BytesView body, bool has_more, std::shared_ptr<const Bytes> frame = nullptr);
  PeerLink(zmq::socket_t socket, zmq::socket_t monitor);

  zmq::socket_t monitor_, socket_;  // the socket goes first
  std::shared_ptr<ByteGauge> queued_ = std::make_shared<ByteGauge>();
  int tcp_fd_ = -1;               // owned by ZeroMQ, and only asked for its counters
  uint64_t handshake_bytes_ = 0;  // acknowledged before the first frame
  SendBacklog backlog_;
};

}  // namespace atolldb::wan
