#include "wan/io/peer_link.h"

#include <zmq.h>

#include <atomic>
#include <cstring>
#include <utility>

#include "crdt/base/retry.h"
#include "topology/tcp_progress.h"
#include "wan/io/socket_options.h"
#include "wan/io/transport.h"
#include "wan/io/zmq_message.h"

namespace atolldb::wan {
namespace {

constexpr int64_t kHandshakeBytesMax = 4096;  // nothing else is received on this socket
constexpr int kConnectMs = 2000;         // the system itself asks again for two minutes, more and more rarely
constexpr int kReconnectMs = 3'600'000;  // never: by then the link has been replaced
constexpr int kMonitored = ZMQ_EVENT_CONNECTED | ZMQ_EVENT_HANDSHAKE_SUCCEEDED | ZMQ_EVENT_DISCONNECTED |
                           ZMQ_EVENT_CONNECT_RETRIED | ZMQ_EVENT_HANDSHAKE_FAILED_NO_DETAIL |
                           ZMQ_EVENT_HANDSHAKE_FAILED_AUTH | ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL;

std::string monitor_endpoint() {
  static std::atomic<uint64_t> next{0};  // inproc names are per context, and a context may outlive a link
  return "inproc://atoll-peer-monitor-" + std::to_string(next.fetch_add(1));
}

void set_client_options(ZmqSocket& socket, const std::string& peer_public, const PeerLink::Keys& keys) {
  set_tcp_options(socket, kHandshakeBytesMax);
  socket.set(ZMQ_CURVE_SERVERKEY, peer_public);
  socket.set(ZMQ_CURVE_PUBLICKEY, keys.own_public);
  socket.set(ZMQ_CURVE_SECRETKEY, keys.own_secret);
  socket.set(ZMQ_IMMEDIATE, 1);
  socket.set(ZMQ_SNDHWM, kQueueFramesMax);
  socket.set(ZMQ_RCVHWM, 1);
  socket.set(ZMQ_CONNECT_TIMEOUT, kConnectMs);
  socket.set(ZMQ_RECONNECT_IVL, kReconnectMs);
}

// Returns the size of a part on the wire: CURVE's MESSAGE command (RFC 26) in a ZMTP frame (RFC 23).
uint64_t wire_bytes(size_t part_bytes) {
  constexpr size_t kCurveBytes = 33, kShortHeadBytes = 2, kLongHeadBytes = 9;
  const size_t body = kCurveBytes + part_bytes;
  return body + (body <= UINT8_MAX ? kShortHeadBytes : kLongHeadBytes);
}

PeerLink::Event event_of(uint16_t number) {
  return number == ZMQ_EVENT_HANDSHAKE_SUCCEEDED ? PeerLink::Event::up
         : number == ZMQ_EVENT_CONNECT_RETRIED   ? PeerLink::Event::unreachable
                                                 : PeerLink::Event::ended;
}

}  // namespace

PeerLink::PeerLink(ZmqSocket socket, ZmqSocket monitor)
    : monitor_(std::move(monitor)), socket_(std::move(socket)) {}

// ZeroMQ's thread would wait for a reader of its next event, and all connections with it.
PeerLink::~PeerLink() { zmq_socket_monitor(socket_.handle(), nullptr, 0); }

Result<std::unique_ptr<PeerLink>> PeerLink::open(void* context, const std::string& endpoint,
                                                 const std::string& peer_public, const Keys& keys,
                                                 BytesView routing_id) {
  auto socket = ZmqSocket::open(context, ZMQ_DEALER);
  if (!socket) return socket.error();
  auto monitor = ZmqSocket::open(context, ZMQ_PAIR);
  if (!monitor) return monitor.error();
  set_client_options(*socket, peer_public, keys);
  if (!routing_id.empty()) socket->set(ZMQ_ROUTING_ID, routing_id);
  if (endpoint.starts_with("tcp://[")) socket->set(ZMQ_IPV6, 1);
  const std::string events = monitor_endpoint();
  if (zmq_socket_monitor(socket->handle(), events.c_str(), kMonitored) != 0)
    return {Errc::io, std::string("a ZeroMQ socket monitor cannot start: ") + zmq_strerror(zmq_errno())};
  std::unique_ptr<PeerLink> link(new PeerLink(std::move(*socket), std::move(*monitor)));
  if (retry([&] { return zmq_connect(link->monitor_.handle(), events.c_str()); }) != 0)
    return {Errc::io, std::string("a ZeroMQ socket monitor cannot be read: ") + zmq_strerror(zmq_errno())};
  // The first event only signals the descriptor when somebody has looked before and found nothing.
  link->monitor_.events();
  if (retry([&] { return zmq_connect(link->socket_.handle(), endpoint.c_str()); }) != 0)
    return {Errc::io, endpoint + " cannot be connected to: " + zmq_strerror(zmq_errno())};
  return link;
}

bool PeerLink::send(BytesView frame, FrameKind kind) {
  if (queued_->load() + frame.size() > kQueueBytesMax) return false;
  const char head[kFrameHeadBytes] = {kFrameVersion, static_cast<char>(kind)};
  return send_part({head, sizeof head}, frame, false);
}

// ZeroMQ delivers all parts or none, and refuses a later part only if the connection has ended.
bool PeerLink::send_parts(Bytes&& frame) {
  if (queued_->load() + frame.size() > kQueueBytesMax) return false;
  const char head[kFrameHeadBytes] = {kFrameVersion, static_cast<char>(FrameKind::node)};
  const auto whole = std::make_shared<const Bytes>(std::move(frame));
  for (size_t at = 0; at < whole->size(); at += kFramePartBytes)
    if (!send_part({head, at == 0 ? sizeof head : 0}, BytesView(*whole).substr(at, kFramePartBytes),
                   at + kFramePartBytes < whole->size(), whole))
      return false;
  return true;
}

bool PeerLink::send_part(BytesView head, BytesView body, bool has_more, std::shared_ptr<const Bytes> frame) {
  zmq_msg_t message;
  init_counted(&message, head, body, queued_, std::move(frame));
  const auto give = [&] {
    return zmq_msg_send(&message, socket_.handle(), ZMQ_DONTWAIT | (has_more ? ZMQ_SNDMORE : 0));
  };
  int rc = retry(give);
  // A non-blocking send may decide on old news: ZeroMQ looks at what its I/O thread has to say only every
  // millisecond or so. Asking for the events makes it look.
  if (rc < 0 && zmq_errno() == EAGAIN && (socket_.events() & ZMQ_POLLOUT) != 0) rc = retry(give);
  if (rc < 0) zmq_msg_close(&message);
  if (rc >= 0) backlog_.add(wire_bytes(head.size() + body.size()));
  return rc >= 0;
}

std::optional<Duration> PeerLink::backlog(Instant now) {
  if (!backlog_.is_worth_a_look()) return std::nullopt;
  const auto progress = topology::tcp_progress(tcp_fd_);
  if (!progress || progress->acknowledged_bytes < handshake_bytes_) return std::nullopt;
  return backlog_.look(now, progress->acknowledged_bytes - handshake_bytes_);
}

std::optional<PeerLink::Event> PeerLink::next_event() {
  for (Message part; part.receive(monitor_.handle());) {
    // Two parts: number and value, then the endpoint.
    uint16_t number = 0;
    if (!part.more() || part.bytes().size() < sizeof number + sizeof tcp_fd_) continue;
    std::memcpy(&number, part.bytes().data(), sizeof number);
    if (number == ZMQ_EVENT_CONNECTED) {
      std::memcpy(&tcp_fd_, part.bytes().data() + sizeof number, sizeof tcp_fd_);
      continue;
    }
    if (const auto progress = topology::tcp_progress(tcp_fd_))
      handshake_bytes_ = progress->acknowledged_bytes;
    return event_of(number);
  }
  return std::nullopt;
}

}  // namespace atolldb::wan
