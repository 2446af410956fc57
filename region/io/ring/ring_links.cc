#include "region/io/ring/ring_links.h"

#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/ensure.h"
#include "region/io/net/client_socket.h"
#include "region/io/os/clock.h"
#include "region/io/ring/ring_output.h"
#include "wan/io/frame.h"

namespace atolldb::region {
namespace {

constexpr size_t kReadAtOnceBytes = 256u << 10;  // per recv()
constexpr size_t kReadTurnBytes =
    8u << 20;  // per connection and iteration; large values make iterations long
constexpr size_t kQueueBytesMax = 192u << 20;  // waiting for one peer
constexpr size_t kTurnBytesMax = 4u << 20;     // handed out by one receive(), give or take one frame
constexpr size_t kHandshakesMax = 64;          // concurrent handshakes of incoming connections
constexpr size_t kConnectionsMax = 4;  // per node, allowing for a clone and for silently broken connections
constexpr Duration kPatience = Duration::seconds(3);  // from the first try to the end of the handshake
constexpr Duration kPause = Duration::millis(50), kPauseMax = Duration::seconds(1);
constexpr Duration kAcceptAgain = Duration::millis(100);

}  // namespace

struct RingLinks::Connection {
  Connection(int f, const RingKeys& keys, std::string from)
      : fd(f), session(keys), address(std::move(from)) {}
  Connection(int f, const RingKeys& keys, Link& l, NodeNumber to) : fd(f), session(keys, to), link(&l) {}
  ~Connection() {
    if (fd >= 0) close(fd);
  }

  int fd;  // -1 once the connection is closed
  RingSession session;
  Link* link = nullptr;  // null for an incoming connection
  std::string address;   // the source of an incoming connection
  Instant gives_up;      // when an incoming connection's handshake times out
  RingOutput output{fd, session};
  SegmentReader segments;
  Duration waited;  // The peer's messages have waited this long in their lanes, since the last look().
  uint32_t watched = 0;
  bool connected = false;
  // The frame that is arriving: its head, then its body.
  std::array<char, kRingHeadBytes> head;
  Bytes body;
  size_t got = 0;
  bool headed = false;
};

struct RingLinks::Link {
  topology::Node node;
  std::unique_ptr<Connection> connection;
  bool up = false, finding = false;
  Instant due{INT64_MIN};  // while the link is down: when to retry, or when the current attempt times out
  Duration pause = kPause;
  wan::LogLimit oversized_log, invalid_log;
  wan::LogLimit rejected_log{Duration::seconds(10)};  // A lasting fault makes every attempt fail.
  wan::LogLimit unresolved_log{Duration::seconds(60)};
};

Result<std::unique_ptr<RingLinks>> RingLinks::open(const topology::Topology& topology,
                                                   const topology::Node& self, const std::string& secret_key,
                                                   EventLog& log, const ListenAddresses& addresses,
                                                   topology::WorkingAddresses* working) {
  std::unique_ptr<RingLinks> links(new RingLinks(topology, self, secret_key, log, working));
  for (const auto& [number, link] : links->links_)
    if (links->keys_.find(number) == nullptr)
      return {Errc::invalid,
              "nothing can be agreed on with the topology's public key of node " + link.node.name};
  auto listener = Listener::open(addresses.empty() ? ListenAddresses{self.ring} : addresses, "ring");
  if (!listener) return listener.error();
  links->listener_ = std::move(*listener);
  links->watch_listener();
  return links;
}

RingLinks::RingLinks(const topology::Topology& topology, const topology::Node& self,
                     const std::string& secret_key, EventLog& log, topology::WorkingAddresses* working)
    : resolver_(topology::find_address, working),
      keys_(topology, self, secret_key),
      log_(log),
      who_(" region=" + topology.region(self.region).name + " node=" + self.name),
      input_(std::make_unique_for_overwrite<char[]>(kReadAtOnceBytes)) {
  ensure_epoll_ctl(epoll_, EPOLL_CTL_ADD, resolver_.fd(), {EPOLLIN, {.ptr = &resolver_}});
  shaper_.adopt(topology, self);
  for (const topology::Node& node : topology.nodes)
    if (node.region == self.region && node.number != self.number) links_[node.number].node = node;
}

RingLinks::~RingLinks() = default;

void RingLinks::adopt(const topology::Topology& topology, const topology::Node& self,
                      const std::string& secret_key) {
  const std::lock_guard lock(mutex_);
  keys_.adopt(topology, self, secret_key);
  shaper_.adopt(topology, self);
  const auto is_other = [&](const topology::Node& node) {
    return node.region == self.region && node.number != self.number;
  };
  for (auto& [number, link] : links_) {
    const topology::Node* node = topology.find(number);
    // A node whose address has changed listens at its old address until it restarts.
    const bool stays = node != nullptr && is_other(*node) && node->public_key == link.node.public_key &&
                       (link.up || node->ring.text() == link.node.ring.text());
    if (!stays && link.connection) end(*link.connection, "the topology has changed");
  }
  for (size_t i = incoming_.size(); i-- > 0;) {
    const RingSession& session = incoming_[i]->session;
    // A handshake gets its key when the peer names itself, and would complete although that peer has left.
    if (session.peer() == NodeNumber{}) continue;
    const topology::Node* node = topology.find(session.peer());
    const auto link = links_.find(session.peer());
    const bool changed =
        node == nullptr || (link != links_.end() && node->public_key != link->second.node.public_key);
    if (changed) end(*incoming_[i], "the topology has changed");
  }
  std::erase_if(links_, [&](const auto& one) {
    const topology::Node* node = topology.find(one.first);
    return node == nullptr || !is_other(*node);
  });
  for (const topology::Node& node : topology.nodes) {
    if (!is_other(node)) continue;
    Link& link = links_[node.number];
    link.node = node;
    if (!link.up) link.due = Instant{INT64_MIN};
  }
  next_deadline_ = Instant{INT64_MIN};
}

void RingLinks::watch_listener() {
  ensure_epoll_ctl(epoll_, EPOLL_CTL_ADD, listener_.fd(), {EPOLLIN, {.ptr = nullptr}});
  accepting_ = true;
}

void RingLinks::log(LogLevel level, const std::string& phrase, const std::string& fields) {
  log_.write(level, phrase + who_ + " " + fields);
}

bool RingLinks::has(NodeNumber peer) const { return links_.contains(peer); }

bool RingLinks::receive(Instant now, size_t frames_max, std::vector<Received>& frames,
                        std::vector<LinkChange>& changes) {
  const std::lock_guard lock(mutex_);
  now_ = now;
  if (arrived_.empty()) {  // Otherwise the sockets are not read, so TCP slows the senders down.
    std::array<epoll_event, 64> events;
    const int count = epoll_wait(epoll_.get(), events.data(), static_cast<int>(events.size()), 0);
    for (int i = 0; i < count; ++i) {
      void* const of = events[static_cast<size_t>(i)].data.ptr;
      auto* const connection = static_cast<Connection*>(of);
      if (of == &resolver_)
        take_addresses();
      else if (connection == nullptr)
        accept();
      else if (connection->fd >= 0)
        handle(*connection, events[static_cast<size_t>(i)].events);
    }
    tick(now);  // Timeouts are checked after reading, because this node may have been too busy to read.
    shaper_.release(now, arrived_, changes_);
    ended_.clear();
  }
  size_t bytes = 0;
  for (size_t i = 0; i < frames_max && bytes < kTurnBytesMax && !arrived_.empty(); ++i) {
    bytes += arrived_.front().frame.size();
    frames.push_back(std::move(arrived_.front()));
    arrived_.pop_front();
  }
  if (!arrived_.empty()) return true;
  changes.insert(changes.end(), changes_.begin(), changes_.end());
  changes_.clear();
  return false;
}

void RingLinks::tick(Instant now) {
  if (now < next_deadline_) return;
  next_deadline_ = Instant::never();
  if (!accepting_ && accept_again_ <= now) watch_listener();
  if (!accepting_) due(accept_again_);
  for (auto& [number, link] : links_) {
    if (link.up && link.connection->output.next_deadline() != Instant::never()) flush(*link.connection);
    if (link.up || link.finding || shaper_.is_cut(number)) continue;
    if (link.due <= now && link.connection)
      end(*link.connection, "no answer");
    else if (link.due <= now)
      find_address(link);
    if (!link.up && !link.finding) due(link.due);
  }
  for (size_t i = incoming_.size(); i-- > 0;) {
    Connection& connection = *incoming_[i];
    if (connection.session.is_open()) continue;
    if (connection.gives_up <= now)
      end(connection, "it did not say who it is");
    else
      due(connection.gives_up);
  }
}

void RingLinks::find_address(Link& link) {
  const auto address = resolver_.find(raw(link.node.number), link.node.ring);
  link.finding = !address;
  if (address) connect(link, *address);
}

void RingLinks::take_addresses() {
  for (const topology::FoundAddress& found : resolver_.take()) {
    const auto at = links_.find(NodeNumber{static_cast<uint16_t>(found.of)});
    if (at == links_.end()) continue;  // The node has left the cluster.
    Link& link = at->second;
    link.finding = false;
    if (!found.fault.empty() && link.unresolved_log.allow(now_))
      log(LogLevel::warn, "peer name does not resolve",
          "peer=" + link.node.name + " last_working_address=" + topology::endpoint_of(*found.address) +
              " reason=\"" + found.fault + "\"");
    if (found.address)
      connect(link, *found.address);
    else
      end_link(link, found.address.error().message, "peer address unknown");
  }
}

void RingLinks::connect(Link& link, const sockaddr_storage& to) {
  const int fd = socket(to.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return end_link(link, std::strerror(errno), "no connection to a peer");
  link.connection = std::make_unique<Connection>(fd, keys_, link, link.node.number);
  link.due = now_ + kPatience;
  due(link.due);
  if (::connect(fd, reinterpret_cast<const sockaddr*>(&to), sizeof to) != 0 && errno != EINPROGRESS)
    return end(*link.connection, std::strerror(errno));
  watch(*link.connection, EPOLLOUT);
}

void RingLinks::accept() {
  std::string from;
  const int fd = listener_.accept(from);
  if (fd < 0 && (errno == EAGAIN || errno == EINTR || errno == ECONNABORTED)) return;
  if (fd < 0) {  // If descriptors have run out, the listener stays readable and the loop would spin.
    accepting_ = false;
    accept_again_ = now_ + kAcceptAgain;
    try_epoll_ctl(epoll_, EPOLL_CTL_DEL, listener_.fd());
    return due(accept_again_);
  }
  // A real peer completes its handshake in milliseconds, so the oldest handshake is dropped at the limit.
  const auto is_shaking = [](const auto& one) { return !one->session.is_open(); };
  if (static_cast<size_t>(std::ranges::count_if(incoming_, is_shaking)) >= kHandshakesMax)
    end(**std::ranges::find_if(incoming_, is_shaking), "others came, and it had not said who it is");
  set_ring_socket_options(fd);
  incoming_.push_back(std::make_unique<Connection>(fd, keys_, from));
  Connection& connection = *incoming_.back();
  connection.connected = true;
  connection.gives_up = now_ + kPatience;
  due(connection.gives_up);
  watch(connection, EPOLLIN);
}

void RingLinks::handle(Connection& connection, uint32_t events) {
  if (!connection.connected) {
    int error = 0;
    socklen_t size = sizeof error;
    getsockopt(connection.fd, SOL_SOCKET, SO_ERROR, &error, &size);
    if (error != 0) return end(connection, std::strerror(error));
    connection.connected = true;
    set_ring_socket_options(connection.fd);
    return flush(connection);  // The connecting side starts the handshake.
  }
  if ((events & EPOLLOUT) != 0) flush(connection);
  if ((events & ~uint32_t{EPOLLOUT}) != 0 && connection.fd >= 0) read(connection);
}

void RingLinks::read(Connection& connection) {
  for (size_t taken = 0; taken < kReadTurnBytes && connection.fd >= 0; taken += kReadAtOnceBytes) {
    const ssize_t size = recv(connection.fd, input_.get(), kReadAtOnceBytes, 0);
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) return;
    if (size <= 0) return end(connection, size == 0 ? "the other node has closed it" : std::strerror(errno));
    take(connection, {input_.get(), static_cast<size_t>(size)});
    if (static_cast<size_t>(size) < kReadAtOnceBytes) return;  // The socket is drained.
  }
}

void RingLinks::take(Connection& connection, BytesView bytes) {
  RingSession& session = connection.session;
  const bool was_open = session.is_open();
  session.receive(bytes);
  take_frames(connection);
  if (!was_open && session.is_open()) opened(connection);
  if (connection.fd >= 0) flush(connection);  // This sends handshake replies, including refusals.
}

void RingLinks::take_frames(Connection& connection) {
  RingSession& session = connection.session;
  while (true) {
    char* const to = connection.headed ? connection.body.data() : connection.head.data();
    const size_t size = connection.headed ? connection.body.size() : kRingHeadBytes;
    if (connection.got < size) {
      const size_t got = session.read(to + connection.got, size - connection.got);
      if (got == 0) {
        const bool known = !arriving_.empty() && arriving_.back() == session.peer();
        if (connection.headed && connection.got > 0 && !known) arriving_.push_back(session.peer());
        return;
      }
      connection.got += got;
      continue;
    }
    connection.got = 0;
    if (std::exchange(connection.headed, !connection.headed)) {
      deliver(connection);
      continue;
    }
    const uint64_t length = read_big_endian({connection.head.data(), kRingLengthBytes});
    if (length < wan::kFrameHeadBytes || length - wan::kFrameHeadBytes > wan::kPeerFrameBytesMax)
      return session.give_up("a frame of " + std::to_string(length) + " bytes");
    connection.body.resize(length - wan::kFrameHeadBytes);
  }
}

void RingLinks::deliver(Connection& connection) {
  const NodeNumber from = connection.session.peer();
  Bytes body = std::exchange(connection.body, {});
  if (shaper_.is_cut(from)) return;
  const auto head = wan::read_head({connection.head.data() + kRingLengthBytes, wan::kFrameHeadBytes});
  const bool is_segment = *head == wan::FrameHead{.kind = static_cast<uint8_t>(wan::FrameKind::segment)};
  if (*head == wan::FrameHead{} || is_segment) {
    ++stats_.frames_received;
    stats_.bytes_received += body.size();
    if (is_segment) {
      auto arrival = connection.segments.read(body, wan::kPeerFrameBytesMax);
      if (!arrival) return connection.session.give_up("a segment does not continue its lane");
      connection.waited = std::max(connection.waited, arrival->waited);
      body = std::move(arrival->frame);
    }
    if (shaper_.delays(from)) return shaper_.hold(now_, Received{from, std::move(body)});
    arrived_.push_back({from, std::move(body)});
    return;
  }
  ++stats_.invalid;
  const auto at = links_.find(from);
  if (at == links_.end()) return;
  Link& link = at->second;
  if (const auto held_back = link.invalid_log.allow(now_))
    log(LogLevel::error, "peer frame refused",
        "peer=" + link.node.name + " problem=\"another protocol version\" found=" +
            std::to_string(head->version) + "/" + std::to_string(head->kind) +
            " expected=" + std::to_string(wan::kFrameVersion) + "/1 held_back=" + std::to_string(*held_back));
}

void RingLinks::report(const LinkChange& change) {
  if (shaper_.delays(change.peer)) return shaper_.hold(now_, change);
  changes_.push_back(change);
}

void RingLinks::opened(Connection& connection) {
  if (Link* const link = connection.link) {
    link->up = true;
    link->pause = kPause;
    resolver_.note_working(raw(link->node.number));
    log(LogLevel::info, "peer link up", "peer=" + link->node.name);
    report({link->node.number, true});
    return;
  }
  const auto same = [&](const auto& one) {
    return one->session.is_open() && one->session.peer() == connection.session.peer();
  };
  if (static_cast<size_t>(std::ranges::count_if(incoming_, same)) > kConnectionsMax)
    end(**std::ranges::find_if(incoming_, same), "its node has connected again");
}

void RingLinks::each_unsent(const std::function<void(NodeNumber, size_t)>& tell) const {
  if (links_.empty()) return;
  const std::lock_guard lock(mutex_);
  for (const auto& [number, link] : links_)
    tell(number, link.connection ? link.connection->output.unsent_without_syncs() : 0);
}

void RingLinks::find_unread(std::vector<NodeNumber>& unread) const {
  for (const auto& connection : incoming_) {
    if (!connection->session.is_open()) continue;
    const NodeNumber peer = connection->session.peer();
    int bytes = 0;
    if ((ioctl(connection->fd, FIONREAD, &bytes) == 0 && bytes > 0) ||
        std::ranges::find(arrived_, peer, &Received::from) != arrived_.end())
      unread.push_back(peer);
  }
}

void RingLinks::look(Instant now, std::vector<wan::SlowSend>& sending) {
  const std::lock_guard lock(mutex_);
  for (auto& [number, link] : links_)
    if (const auto waited = link.up ? link.connection->output.look(now) : std::nullopt)
      sending.push_back({number, *waited});
  for (const auto& connection : incoming_)
    if (connection->waited > Duration{})
      sending.push_back({connection->session.peer(), std::exchange(connection->waited, {})});
}

void RingLinks::use_lanes() {
  const std::lock_guard lock(mutex_);
  for (auto& [number, link] : links_)
    if (link.up) link.connection->output.use_lanes();
}

void RingLinks::send_keepalive(BytesView frame) {
  const std::lock_guard lock(mutex_);
  for (auto& [number, link] : links_) {
    if (!link.up || shaper_.is_cut(number)) continue;
    RingOutput& output = link.connection->output;
    output.unsent() == 0 ? output.send(Bytes(frame)) : output.flush();
  }
}

bool RingLinks::send(NodeNumber to, Bytes&& frame) {
  const std::lock_guard lock(mutex_);
  const auto found = links_.find(to);
  Link* const link = found == links_.end() ? nullptr : &found->second;
  const bool fits = frame.size() <= wan::kPeerFrameBytesMax;
  if (link != nullptr && !fits)
    if (const auto held_back = link->oversized_log.allow(now_))
      log(LogLevel::error, "a frame is too large to be sent",
          "to=" + link->node.name + " bytes=" + std::to_string(frame.size()) + " at_most=" +
              std::to_string(wan::kPeerFrameBytesMax) + " held_back=" + std::to_string(*held_back));
  if (link == nullptr || !link->up || !fits || shaper_.is_cut(to) ||
      link->connection->output.unsent() + frame.size() > kQueueBytesMax) {
    ++stats_.dropped;
    return false;
  }
  Connection& connection = *link->connection;
  const size_t bytes = frame.size();
  follow_output(connection, connection.output.send(std::move(frame)));
  ended_.clear();
  if (!link->up) {
    due(now_);  // receive() must report that the link is down.
    ++stats_.dropped;
    return false;
  }
  ++stats_.frames_sent;
  stats_.bytes_sent += bytes;
  return true;
}

// A connection that has lost frames is closed when the cut ends, so that its sender learns of the loss.
void RingLinks::set_cut(const std::vector<std::string>& sites) {
  const std::lock_guard lock(mutex_);
  for (const NodeNumber peer : shaper_.set_cut(sites)) {
    if (const Link& link = links_.at(peer); link.connection) end(*link.connection, "its cut has ended");
    for (size_t i = incoming_.size(); i-- > 0;)
      if (incoming_[i]->session.peer() == peer) end(*incoming_[i], "its cut has ended");
  }
  next_deadline_ = Instant{INT64_MIN};
}

void RingLinks::renew(NodeNumber peer) {
  const std::lock_guard lock(mutex_);
  const auto found = links_.find(peer);
  if (found != links_.end() && found->second.up) end(*found->second.connection, "it carries nothing");
}

void RingLinks::flush(Connection& connection) { follow_output(connection, connection.output.flush()); }

// Acts on the result of a call of the connection's output.
void RingLinks::follow_output(Connection& connection, int error) {
  if (connection.session.broken()) return end(connection, connection.session.problem());
  if (error != 0 && error != EAGAIN) return end(connection, std::strerror(error));
  watch(connection, error == EAGAIN ? EPOLLIN | EPOLLOUT : EPOLLIN);
  due(connection.output.next_deadline());
}

void RingLinks::watch(Connection& connection, uint32_t events) {
  if (connection.watched == events) return;
  const int how = connection.watched == 0 ? EPOLL_CTL_ADD : EPOLL_CTL_MOD;
  ensure_epoll_ctl(epoll_, how, connection.fd, {events, {.ptr = &connection}});
  connection.watched = events;
}

// Closes the connection. The object stays in ended_, because callers may still refer to it.
void RingLinks::end(Connection& connection, const std::string& why) {
  if (connection.link == nullptr) {
    if (!connection.session.is_open() || connection.session.broken()) refuse(connection.address, why);
    const auto place =
        std::ranges::find_if(incoming_, [&](const auto& one) { return one.get() == &connection; });
    ended_.push_back(std::move(*place));
    incoming_.erase(place);
  } else {
    ended_.push_back(std::move(connection.link->connection));
    if (connection.session.is_unknown_there()) report({connection.link->node.number, false, true});
    // A failed attempt is not logged if the peer is merely down or has not started yet.
    end_link(*connection.link, why, connection.session.broken() ? "peer handshake failed" : nullptr);
  }
  close(std::exchange(connection.fd, -1));
}

// Schedules a reconnect. If the link was not up, `problem` is the event to log, or nullptr for none.
void RingLinks::end_link(Link& link, const std::string& why, const char* problem) {
  link.due = now_ + link.pause;
  link.pause = std::min(link.pause + link.pause, kPauseMax);
  due(link.due);
  if (std::exchange(link.up, false)) {
    log(LogLevel::info, "peer link down", "peer=" + link.node.name + " reason=\"" + why + "\"");
    report({link.node.number, false});
    return;
  }
  if (problem == nullptr) return;
  if (const auto held_back = link.rejected_log.allow(now_))
    log(LogLevel::warn, problem,
        "peer=" + link.node.name + " address=" + link.node.ring.endpoint() + " reason=\"" + why +
            "\" held_back=" + std::to_string(*held_back));
}

void RingLinks::refuse(const std::string& address, const std::string& why) {
  ++stats_.refused;
  if (const auto held_back = refused_log_.allow(now_))
    log(LogLevel::warn, "connection refused",
        "address=" + address + " reason=\"" + why + "\" held_back=" + std::to_string(*held_back));
}

}  // namespace atolldb::region
