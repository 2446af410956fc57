#include "wan/io/peer_link.h"

#include <atomic>
#include <cstring>
#include <utility>

#include "topology/tcp_progress.h"
#include "wan/io/socket_options.h"
#include "wan/io/transport.h"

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

void set_client_options(zmq::socket_t& socket, const std::string& peer_public, const PeerLink::Keys& keys) {
  set_tcp_options(socket, kHandshakeBytesMax);
  socket.set(zmq::sockopt::curve_serverkey, peer_public);
  socket.set(zmq::sockopt::curve_publickey, keys.own_public);
  socket.set(zmq::sockopt::curve_secretkey, keys.own_secret);
  socket.set(zmq::sockopt::immediate, true);
  socket.set(zmq::sockopt::sndhwm, kQueueFramesMax);
  socket.set(zmq::sockopt::rcvhwm, 1);
  socket.set(zmq::sockopt::connect_timeout, kConnectMs);
  socket.set(zmq::sockopt::reconnect_ivl, kReconnectMs);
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

PeerLink::PeerLink(zmq::socket_t socket, zmq::socket_t monitor)
    : monitor_(std::move(monitor)), socket_(std::move(socket)) {}

// ZeroMQ's thread would wait for a reader of its next event, and all connections with it.
PeerLink::~PeerLink() { zmq_socket_monitor(socket_.handle(), nullptr, 0); }

Result<std::unique_ptr<PeerLink>> PeerLink::open(zmq::context_t& context, const std::string& endpoint,
                                                 const std::string& peer_public, const Keys& keys,
                                                 BytesView routing_id) {
  auto socket = topology::open_socket(context, zmq::socket_type::dealer);
  if (!socket) return socket.error();
  auto monitor = topology::open_socket(context, zmq::socket_type::pair);
  if (!monitor) return monitor.error();
  set_client_options(*socket, peer_public, keys);
  if (!routing_id.empty()) socket->set(zmq::sockopt::routing_id, routing_id);
  if (endpoint.starts_with("tcp://[")) socket->set(zmq::sockopt::ipv6, true);
  const std::string events = monitor_endpoint();
  if (zmq_socket_monitor(socket->handle(), events.c_str(), kMonitored) != 0)
    return {Errc::io, std::string("a ZeroMQ socket monitor cannot start: ") + zmq_strerror(zmq_errno())};
  std::unique_ptr<PeerLink> link(new PeerLink(std::move(*socket), std::move(*monitor)));
  if (const int error = topology::zmq_error_of([&] { link->monitor_.connect(events); }))
    return {Errc::io, std::string("a ZeroMQ socket monitor cannot be read: ") + zmq_strerror(error)};
  // The first event only signals the descriptor when somebody has looked before and found nothing.
  topology::poll_events(link->monitor_);
  if (const int error = topology::zmq_error_of([&] { link->socket_.connect(endpoint); }))
    return {Errc::io, endpoint + " cannot be connected to: " + zmq_strerror(error)};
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
  zmq::message_t message = counted_message(head, body, queued_, std::move(frame));
  // A non-blocking send may decide on old news: ZeroMQ looks at what its I/O thread has to say only every
  // millisecond or so. Asking for the events makes it look.
  const bool is_sent =
      topology::try_send(socket_, message, has_more) ||
      ((topology::poll_events(socket_) & ZMQ_POLLOUT) != 0 && topology::try_send(socket_, message, has_more));
  if (is_sent) backlog_.add(wire_bytes(head.size() + body.size()));
  return is_sent;
}

std::optional<Duration> PeerLink::backlog(Instant now) {
  if (!backlog_.is_worth_a_look()) return std::nullopt;
  const auto progress = topology::tcp_progress(tcp_fd_);
  if (!progress || progress->acknowledged_bytes < handshake_bytes_) return std::nullopt;
  return backlog_.look(now, progress->acknowledged_bytes - handshake_bytes_);
}

std::optional<PeerLink::Event> PeerLink::next_event() {
  for (zmq::message_t part; topology::try_receive(monitor_, part);) {
    // Two parts: number and value, then the endpoint.
    uint16_t number = 0;
    if (!part.more() || part.size() < sizeof number + sizeof tcp_fd_) continue;
    std::memcpy(&number, part.data<char>(), sizeof number);
    if (number == ZMQ_EVENT_CONNECTED) {
      std::memcpy(&tcp_fd_, part.data<char>() + sizeof number, sizeof tcp_fd_);
      continue;
    }
    if (const auto progress = topology::tcp_progress(tcp_fd_))
      handshake_bytes_ = progress->acknowledged_bytes;
    return event_of(number);
  }
  return std::nullopt;
}

}  // namespace atolldb::wan
