#include "client/links.h"

#include <poll.h>
#include <zmq.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "crdt/base/ensure.h"
#include "crdt/base/retry.h"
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

void set(void* socket, int option, int value) {
  ensure(zmq_setsockopt(socket, option, &value, sizeof value) == 0, "a socket option was refused");
}

void* open_dealer(void* context) {
  void* socket = zmq_socket(context, ZMQ_DEALER);
  if (socket == nullptr) return nullptr;
  set(socket, ZMQ_LINGER, 0);
  set(socket, ZMQ_IMMEDIATE, 1);
  set(socket, ZMQ_SNDHWM, kSendFramesMax);
  set(socket, ZMQ_CONNECT_TIMEOUT, kConnectMs);
  set(socket, ZMQ_HANDSHAKE_IVL, kHandshakeMs);
  set(socket, ZMQ_TCP_KEEPALIVE, 1);
  set(socket, ZMQ_TCP_KEEPALIVE_IDLE, kKeepaliveSeconds);
  set(socket, ZMQ_TCP_KEEPALIVE_INTVL, kKeepaliveSeconds);
  set(socket, ZMQ_TCP_KEEPALIVE_CNT, kKeepaliveProbes);
  set(socket, ZMQ_TCP_MAXRT, kUnacknowledgedMs);
  const int64_t frame_bytes_max = region::kClientFrameBytesMax;
  ensure(zmq_setsockopt(socket, ZMQ_MAXMSGSIZE, &frame_bytes_max, sizeof frame_bytes_max) == 0,
         "a socket option was refused");
  return socket;
}

// One part of a message; its bytes live as long as it does.
class Part {
 public:
  Part() { zmq_msg_init(&message_); }
  ~Part() { zmq_msg_close(&message_); }
  Part(const Part&) = delete;
  Part& operator=(const Part&) = delete;
  bool receive(void* socket) {
    return retry([&] { return zmq_msg_recv(&message_, socket, ZMQ_DONTWAIT); }) >= 0;
  }
  bool more() const { return zmq_msg_more(&message_) != 0; }
  BytesView bytes() { return {static_cast<const char*>(zmq_msg_data(&message_)), zmq_msg_size(&message_)}; }

 private:
  zmq_msg_t message_;
};

// Of ZeroMQ's: which of ZMQ_POLLIN and ZMQ_POLLOUT hold.
int events_of(void* socket) {
  int events = 0;
  size_t size = sizeof events;
  return retry([&] { return zmq_getsockopt(socket, ZMQ_EVENTS, &events, &size); }) == 0 ? events : 0;
}

int descriptor_of(void* socket) {
  int fd = -1;
  size_t size = sizeof fd;
  ensure(zmq_getsockopt(socket, ZMQ_FD, &fd, &size) == 0, "a ZeroMQ socket has a file descriptor");
  return fd;
}

}  // namespace

Links::Links(void* zmq_context, size_t count, ClientKey key)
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

Status Links::sign_in(const Link& link) const {
  if (key_.public_key.empty()) return ok();
  const std::pair<int, const std::string*> options[] = {{ZMQ_CURVE_SERVERKEY, &link.node_key},
                                                        {ZMQ_CURVE_PUBLICKEY, &key_.public_key},
                                                        {ZMQ_CURVE_SECRETKEY, &key_.secret_key}};
  for (const auto& [option, text] : options)
    if (zmq_setsockopt(link.dealer, option, text->data(), text->size()) != 0)
      return {Errc::invalid, "the topology has no public key of the node"};
  return ok();
}

// Returns why it did not work, or nothing.
std::string Links::try_to_connect(Link& link, const std::string& endpoint) {
  link.dealer = open_dealer(context_);
  link.monitor = zmq_socket(context_, ZMQ_PAIR);
  if (link.dealer == nullptr || link.monitor == nullptr) return zmq_strerror(errno);
  set(link.monitor, ZMQ_LINGER, 0);
  if (const Status signs_in = sign_in(link); !signs_in) return signs_in.error().message;
  if (endpoint.starts_with("tcp://[")) set(link.dealer, ZMQ_IPV6, 1);
  const std::string name = "inproc://atoll-client-" + std::to_string(reinterpret_cast<uintptr_t>(this)) +
                           "-" + std::to_string(link.opening);
  if (zmq_socket_monitor(link.dealer, name.c_str(), kMonitoredEvents | ZMQ_EVENT_CONNECTED) != 0 ||
      retry([&] { return zmq_connect(link.monitor, name.c_str()); }) != 0 ||
      retry([&] { return zmq_connect(link.dealer, endpoint.c_str()); }) != 0)
    return zmq_strerror(errno);
  link.dealer_fd = descriptor_of(link.dealer);
  link.monitor_fd = descriptor_of(link.monitor);
  return {};
}

void Links::close(LinkId id) {
  Link& link = links_[id.index];
  if (link.dealer != nullptr) {
    zmq_socket_monitor(link.dealer, nullptr, 0);
    zmq_close(link.dealer);
  }
  if (link.monitor != nullptr) zmq_close(link.monitor);
  Link closed;
  closed.connected = link.connected || link.tcp_fd >= 0;
  closed.lookup = std::move(link.lookup);
  link = std::move(closed);
  std::erase(open_, id.index);
}

void Links::lose(LinkId id, const Error& why, Handler& handler) {
  read_frames(id, handler);  // answers that came before the end count
  if (links_[id.index].dealer == nullptr) return;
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
  ensure(link.dealer != nullptr && link.stuck.empty(), "a frame for a link that cannot take it");
  if (retry([&] { return zmq_send(link.dealer, frame.data(), frame.size(), ZMQ_DONTWAIT); }) < 0)
    link.stuck = std::move(frame);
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
  if (link.dealer == nullptr || link.stuck.empty()) return read || link.news;
  const int events = events_of(link.dealer);
  link.news |= (events & ZMQ_POLLIN) != 0;
  if ((events & ZMQ_POLLOUT) == 0) return read || link.news;
  send(id, std::exchange(link.stuck, {}));
  if (link.stuck.empty()) handler.on_writable(id);
  return true;
}

// True: there were some.
bool Links::read_frames(LinkId id, Handler& handler) {
  for (int i = 0; i < kFramesAtOnce; ++i) {
    void* dealer = links_[id.index].dealer;
    Part part;
    if (dealer == nullptr || !part.receive(dealer)) return i > 0;  // the handler may have closed it
    links_[id.index].framed = true;
    handler.on_frame(id, part.bytes());  // several parts are several frames that do not decode
  }
  links_[id.index].news = links_[id.index].dealer != nullptr;  // there may be more
  return true;
}

// An event is two parts: its number in 16 bits and a value in 32, and the endpoint.
void Links::read_monitor(LinkId id, Handler& handler) {
  while (links_[id.index].monitor != nullptr) {
    Part event, endpoint;
    if (!event.receive(links_[id.index].monitor)) return;
    if (event.more()) endpoint.receive(links_[id.index].monitor);
    uint16_t number = 0;
    if (event.bytes().size() < sizeof number + sizeof(int)) continue;
    std::memcpy(&number, event.bytes().data(), sizeof number);
    if (number == ZMQ_EVENT_CONNECTED) {
      std::memcpy(&links_[id.index].tcp_fd, event.bytes().data() + sizeof number, sizeof(int));
    } else if (number == ZMQ_EVENT_HANDSHAKE_SUCCEEDED) {
      resolver_.note_working(links_[id.index].lookup.tag);
      handler.on_up(id);
    } else if ((number & kMonitoredEvents) != 0) {
      return lose(id, meaning(number), handler);
    }
  }
}

}  // namespace atolldb::client
