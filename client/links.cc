#include "client/links.h"

#include <poll.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "crdt/base/ensure.h"
#include "region/request/request_codec.h"

namespace atolldb::client {
namespace {

constexpr int kMonitoredEvents = ZMQ_EVENT_HANDSHAKE_SUCCEEDED | ZMQ_EVENT_DISCONNECTED |
                                 ZMQ_EVENT_CONNECT_RETRIED | ZMQ_EVENT_HANDSHAKE_FAILED_NO_DETAIL |
                                 ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL | ZMQ_EVENT_HANDSHAKE_FAILED_AUTH;
constexpr int kSendFramesMax = 64;  // waiting inside ZeroMQ; the rest waits in the core
constexpr int kFramesAtOnce = 64;   // of one link, before the others are looked at
constexpr int kConnectMs = 2'000;
constexpr int kHandshakeMs = 2'000;
// They find a peer that is gone without a word; ZMTP's heartbeats could end the process
// (docs/internals/formats/transport.md).
constexpr int kKeepaliveSeconds = 2;
constexpr int kKeepaliveProbes = 3;
constexpr int kUnacknowledgedMs = 6'000;

void set_dealer_options(zmq::socket_t& socket) {
  socket.set(zmq::sockopt::linger, 0);
  socket.set(zmq::sockopt::immediate, true);
  socket.set(zmq::sockopt::sndhwm, kSendFramesMax);
  socket.set(zmq::sockopt::connect_timeout, kConnectMs);
  socket.set(zmq::sockopt::handshake_ivl, kHandshakeMs);
  socket.set(zmq::sockopt::tcp_keepalive, 1);
  socket.set(zmq::sockopt::tcp_keepalive_idle, kKeepaliveSeconds);
  socket.set(zmq::sockopt::tcp_keepalive_intvl, kKeepaliveSeconds);
  socket.set(zmq::sockopt::tcp_keepalive_cnt, kKeepaliveProbes);
  socket.set(zmq::sockopt::tcp_maxrt, kUnacknowledgedMs);
  socket.set(zmq::sockopt::maxmsgsize, int64_t{region::kClientFrameBytesMax});
}

}  // namespace

Links::Links(zmq::context_t& zmq_context, size_t count, ClientKey key)
    : context_(zmq_context), key_(std::move(key)), links_(count) {}

Links::~Links() {
  while (!open_.empty()) close(LinkId{open_.back()});
}

Error Links::meaning(int event) const {
  const bool keyed = !key_.public_key.empty();
  switch (event) {
    case ZMQ_EVENT_DISCONNECTED:
      return {Errc::unavailable, "the connection was lost before the answer came"};
    case ZMQ_EVENT_CONNECT_RETRIED:
      if (keyed)
        return {Errc::unavailable,
                "no connection; is the node running? Clients with a key use this port plus " +
                    std::to_string(topology::kKeyedClientOffset) +
                    ". A node without users takes no key (`key_file` of the library's options, --key or "
                    "ATOLL_KEY of atoll)"};
      return {Errc::unavailable, "no connection; is the node running?"};
    case ZMQ_EVENT_HANDSHAKE_FAILED_AUTH:
      return {Errc::forbidden,
              "the node refused the key of this client: no user has the public key " + key_.public_key};
    default:
      return {Errc::unavailable, keyed
                                     ? "no encrypted connection; is this the node's client address, and the "
                                       "topology's public key its own?"
                                     : "no ZeroMQ handshake; is this the node's client address?"};
  }
}

void Links::open(LinkId id, const topology::Address& address, const std::string& node_key) {
  Link& link = links_[id.index];
  ensure(link.opening == 0, "a link was opened twice");
  link.opening = ++openings_;
  link.connected = false;
  link.node_key = node_key;
  open_.push_back(id.index);
  const topology::Address named = key_.public_key.empty() ? address : topology::keyed_client(address);
  if (link.lookup.address != named.text()) link.lookup = {named.text(), link.opening};
  const auto at = resolver_.find(link.lookup.tag, named);
  link.awaits_address = !at;
  if (at) connect(id, *at);
}

void Links::take_addresses() {
  for (const topology::FoundAddress& found : resolver_.take()) {
    const auto wants = [&](uint32_t index) {
      return links_[index].awaits_address && links_[index].lookup.tag == found.of;
    };
    const auto index = std::find_if(open_.begin(), open_.end(), wants);
    if (index == open_.end()) continue;
    Link& link = links_[*index];
    link.awaits_address = false;
    if (found.address) {
      link.lookup_fault = found.fault;
      link.is_unproven = !found.fault.empty() && key_.public_key.empty();
      connect(LinkId{*index}, *found.address);
      continue;
    }
    link.failed = found.address.error().message;
    opened_.push_back(*index);
  }
}

void Links::connect(LinkId id, const sockaddr_storage& address) {
  links_[id.index].failed = try_to_connect(links_[id.index], topology::endpoint_of(address));
  opened_.push_back(id.index);
}

Status Links::sign_in(Link& link) const {
  if (key_.public_key.empty()) return ok();
  const int error = topology::zmq_error_of([&] {
    link.dealer.set(zmq::sockopt::curve_serverkey, link.node_key);
    link.dealer.set(zmq::sockopt::curve_publickey, key_.public_key);
    link.dealer.set(zmq::sockopt::curve_secretkey, key_.secret_key);
  });
  return error == 0 ? ok() : Status(Errc::invalid, "the topology has no public key of the node");
}

// Returns why it did not work, or nothing.
std::string Links::try_to_connect(Link& link, const std::string& endpoint) {
  int error = topology::zmq_error_of([&] {
    link.dealer = zmq::socket_t(context_, zmq::socket_type::dealer);
    set_dealer_options(link.dealer);
    link.dealer.set(zmq::sockopt::ipv6, endpoint.starts_with("tcp://["));
    link.dealer_fd = link.dealer.get(zmq::sockopt::fd);
    link.monitor = zmq::socket_t(context_, zmq::socket_type::pair);
    link.monitor.set(zmq::sockopt::linger, 0);
    link.monitor_fd = link.monitor.get(zmq::sockopt::fd);
  });
  if (error != 0) return zmq_strerror(error);
  if (const Status signs_in = sign_in(link); !signs_in) return signs_in.error().message;
  const std::string name = "inproc://atoll-client-" + std::to_string(reinterpret_cast<uintptr_t>(this)) +
                           "-" + std::to_string(link.opening);
  // cppzmq's monitor does not show its descriptor, which poll() needs.
  if (zmq_socket_monitor(link.dealer.handle(), name.c_str(), kMonitoredEvents | ZMQ_EVENT_CONNECTED) != 0)
    return zmq_strerror(errno);
  error = topology::zmq_error_of([&] { link.monitor.connect(name); });
  if (error == 0) error = topology::zmq_error_of([&] { link.dealer.connect(endpoint); });
  return error == 0 ? "" : zmq_strerror(error);
}

void Links::close(LinkId id) {
  Link& link = links_[id.index];
  if (link.dealer.handle() != nullptr) zmq_socket_monitor(link.dealer.handle(), nullptr, 0);
  Link closed;
  closed.connected = link.connected || link.tcp_fd >= 0;
  closed.lookup = std::move(link.lookup);
  link = std::move(closed);
  std::erase(open_, id.index);
}

void Links::lose(LinkId id, const Error& why, Handler& handler) {
  read_frames(id, handler);  // answers that came before the end count
  if (links_[id.index].dealer.handle() == nullptr) return;
  Error error = why;
  if (!lookup_fault(id).empty())
    error.message += " (the last working address was used: " + lookup_fault(id) + ")";
  close(id);
  handler.on_down(id, error);
}

bool Links::stuck(LinkId link) const { return !links_[link.index].stuck.empty(); }

// The kernel of a stopped node acknowledges small requests, too, so only a backlog that shrinks counts as
// progress.
std::vector<LinkId> Links::take_progress() {
  std::vector<LinkId> moved;
  for (const uint32_t index : open_) {
    Link& link = links_[index];
    const auto now = link.tcp_fd < 0 ? std::nullopt : topology::tcp_progress(link.tcp_fd);
    if (!now) continue;
    const topology::TcpProgress before = std::exchange(link.progress, *now);
    const bool arriving = !std::exchange(link.framed, false) && now->received_bytes > before.received_bytes;
    const bool leaving = before.unsent_bytes > 0 && now->acknowledged_bytes > before.acknowledged_bytes;
    if (arriving || leaving) moved.push_back(LinkId{index});
  }
  return moved;
}

void Links::send(LinkId id, Bytes&& frame) {
  Link& link = links_[id.index];
  ensure(link.dealer.handle() != nullptr && link.stuck.empty(), "a frame for a link that cannot take it");
  if (!topology::try_send(link.dealer, zmq::buffer(frame))) link.stuck = std::move(frame);
  link.news = true;
}

// zmq_poll() asks each socket twice, with several system calls each time. Their descriptors say the same in
// one call for all, but they say it once: any other call may have swallowed it (`news`), and they begin only
// when the socket has been read to its end.
bool Links::poll(int wake_fd, Duration timeout, Handler& handler) {
  take_addresses();
  for (const uint32_t index : std::exchange(opened_, {})) {
    const LinkId id{index};
    const std::string why = links_[index].failed;
    if (why.empty()) {
      read_monitor(id, handler);
    } else {
      close(id);
      handler.on_down(id, {Errc::unavailable, why});
    }
  }
  polled_ = open_;  // handlers close links
  bool news = false;
  for (const uint32_t index : polled_)
    if (links_[index].news) news |= look(LinkId{index}, handler);
  fds_.clear();
  fds_.push_back({wake_fd, POLLIN, 0});
  fds_.push_back({resolver_.fd(), POLLIN, 0});
  polled_ = open_;
  for (const uint32_t index : polled_) {
    fds_.push_back({links_[index].dealer_fd, POLLIN, 0});
    fds_.push_back({links_[index].monitor_fd, POLLIN, 0});
  }
  const int64_t wait_ms = news ? 0 : std::clamp<int64_t>((timeout.ns + 999'999) / 1'000'000, 0, 60'000);
  if (::poll(fds_.data(), fds_.size(), static_cast<int>(wait_ms)) <= 0) return false;
  for (size_t i = 0; i < polled_.size(); ++i) {
    const LinkId id{polled_[i]};
    if (fds_[2 + 2 * i].revents != 0) look(id, handler);
    if (fds_[3 + 2 * i].revents != 0) read_monitor(id, handler);
  }
  return fds_[0].revents != 0;
}

// True: something had happened, or may have.
bool Links::look(LinkId id, Handler& handler) {
  links_[id.index].news = false;
  const bool read = read_frames(id, handler);
  Link& link = links_[id.index];
  if (link.dealer.handle() == nullptr || link.stuck.empty()) return read || link.news;
  const int events = topology::poll_events(link.dealer);
  link.news |= (events & ZMQ_POLLIN) != 0;
  if ((events & ZMQ_POLLOUT) == 0) return read || link.news;
  send(id, std::exchange(link.stuck, {}));
  if (link.stuck.empty()) handler.on_writable(id);
  return true;
}

// True: there were some.
bool Links::read_frames(LinkId id, Handler& handler) {
  for (int i = 0; i < kFramesAtOnce; ++i) {
    zmq::socket_t& dealer = links_[id.index].dealer;  // The handler may have closed this socket.
    zmq::message_t part;
    if (dealer.handle() == nullptr || !topology::try_receive(dealer, part)) return i > 0;
    links_[id.index].framed = true;
    handler.on_frame(id, part.to_string_view());  // several parts are several frames that do not decode
  }
  links_[id.index].news = links_[id.index].dealer.handle() != nullptr;  // there may be more
  return true;
}

// An event is two parts: its number in 16 bits and a value in 32, and the endpoint.
void Links::read_monitor(LinkId id, Handler& handler) {
  while (links_[id.index].monitor.handle() != nullptr) {
    zmq::message_t event, endpoint;
    if (!topology::try_receive(links_[id.index].monitor, event)) return;
    if (event.more()) topology::try_receive(links_[id.index].monitor, endpoint);
    uint16_t number = 0;
    if (event.size() < sizeof number + sizeof(int)) continue;
    std::memcpy(&number, event.data<char>(), sizeof number);
    if (number == ZMQ_EVENT_CONNECTED) {
      std::memcpy(&links_[id.index].tcp_fd, event.data<char>() + sizeof number, sizeof(int));
    } else if (number == ZMQ_EVENT_HANDSHAKE_SUCCEEDED) {
      resolver_.note_working(links_[id.index].lookup.tag);
      handler.on_up(id);
    } else if ((number & kMonitoredEvents) != 0) {
      return lose(id, meaning(number), handler);
    }
  }
}

}  // namespace atolldb::client
