#include "wan/io/transport.h"

#include <sys/epoll.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <cstring>
#include <deque>
#include <map>
#include <optional>
#include <random>

#include "topology/resolver.h"
#include "topology/tcp_progress.h"
#include "wan/io/bypass_link.h"
#include "wan/io/compression.h"
#include "wan/io/curve_keys.h"
#include "wan/io/frame.h"
#include "wan/io/link_shaper.h"
#include "wan/io/log_limit.h"
#include "wan/io/peer_link.h"
#include "wan/io/socket_options.h"
#include "wan/io/zap_handler.h"

namespace atolldb::wan {
namespace {

constexpr int kReceivedFramesMax = 32;  // per connection, in ZeroMQ's queue
// One receive() returns this much, plus at most one frame. A loop iteration with several large frames would
// take so long that peers would suspect this node to be down.
constexpr size_t kReceiveBytesMax = 4 << 20;
constexpr int kCloseLingerMs = 200;  // for sending the last frames at shutdown
// Limits connecting plus handshake. It exceeds ZeroMQ's own timeouts together, to catch unreported failures.
constexpr Duration kTry = Duration::seconds(6), kTryOnceKnown = Duration::millis(500);
// Bounds the pause between attempts. Each costs three sockets, so large clusters use a higher maximum.
constexpr Duration kPause = Duration::millis(50), kPauseMax = Duration::seconds(1);
constexpr int64_t kTriesPerSecond = 50;
constexpr Duration kMissedAfter = Duration::seconds(10);  // A link that is down this long is logged.
// Bytes that arrive so long after a peer's last frame belong to a frame that is slow.
constexpr Duration kSlowFrame = Duration::millis(300);

// The node that the ZAP handler bound to this connection's key, and the key.
struct Sender {
  NodeNumber node{};
  std::string_view public_key;
};
std::optional<Sender> sender_of(const zmq::message_t& message) {
  const char* user = zmq_msg_gets(message.handle(), "User-Id");  // cppzmq would throw if there is none.
  if (user == nullptr) return std::nullopt;
  uint16_t number = 0;
  const char* end = user + std::strlen(user);
  const auto [stop, error] = std::from_chars(user, end, number);
  if (error != std::errc{} || stop == end) return std::nullopt;
  return Sender{NodeNumber{number}, {stop + 1, end}};
}

// Receives the parts that follow `first`, and returns the body of their frame. Returns nothing unless they
// are an uncompressed frame of at most `bytes_max` that PeerLink has split.
std::optional<Bytes> join_parts(const zmq::message_t& first, zmq::socket_t& socket, size_t bytes_max) {
  bool is_valid =
      first.size() == kFrameHeadBytes + kFramePartBytes && read_head(first.to_string_view()) == FrameHead{};
  size_t bytes = kFramePartBytes;
  std::deque<zmq::message_t> rest;
  for (bool has_more = true; has_more;) {
    if (!topology::try_receive(socket, rest.emplace_back())) return std::nullopt;
    has_more = rest.back().more();
    bytes += rest.back().size();
    is_valid = is_valid && bytes <= bytes_max && (!has_more || rest.back().size() == kFramePartBytes);
    if (!is_valid) rest.clear();
  }
  if (!is_valid) return std::nullopt;
  Bytes body;
  body.reserve(bytes);
  body += first.to_string_view().substr(kFrameHeadBytes);
  for (const zmq::message_t& part : rest) body += part.to_string_view();
  return body;
}

class ZmqTransport final : public Transport {
 public:
  ZmqTransport(const topology::Topology& topology, const topology::Node& self, EventLog& log,
               zmq::context_t& context, PeerLink::Keys&& keys, zmq::socket_t router,
               std::unique_ptr<ZapHandler> zap, int control_fd, std::vector<uint16_t> ports,
               const TransportConfig& config);
  ~ZmqTransport() override;

  void adopt(Instant now, const topology::Topology& topology) override;
  void announce(const std::vector<BytesView>& frames) override {
    if (compression_) compression_->announce(frames);
  }
  bool send(Instant now, NodeNumber to, Bytes&& frame, bool urgent) override;
  void send_copy(Instant now, NodeNumber to, Bytes&& frame) override;
  void renew(Instant now, NodeNumber peer) override;
  bool receive(Instant now, size_t frames_max, std::vector<Received>& frames,
               std::vector<LinkChange>& changes) override;
  void look(Instant now, std::vector<NodeNumber>& arriving, std::vector<SlowSend>& sending) override;
  std::vector<int> poll_fds() const override { return {router_.get(zmq::sockopt::fd), control_fd_}; }
  Instant next_deadline() const override;
  void set_cut(const std::vector<RegionId>& regions) override;
  TransportStats stats() const override;

 private:
  struct Peer {
    topology::Node node;
    std::unique_ptr<PeerLink> link;  // null between two tries
    BypassLink bypass;
    bool up = false, finding = false;
    // The routing id of the last frame says what the peer reads.
    bool reads_compressed = false, reads_parts = false, reads_shared_ends = false;
    Instant due{INT64_MIN};  // while the link is down: when to retry, or when the attempt times out
    Duration pause = kPause;
    Instant changed{INT64_MIN};  // when the link last came up or went down, or else was first tried
    int inbound_fd = -1;         // the socket on which the peer's last frame arrived
    Instant received;            // when that frame was taken
    LogLimit invalid_log, oversized_log;
    LogLimit rejected_log{Duration::seconds(10)};  // A lasting fault makes every attempt fail.
    LogLimit missed_log{Duration::seconds(600)}, unresolved_log{Duration::seconds(60)};
  };

  bool keeps_link(const Peer& peer, const topology::Topology& topology) const;
  void watch(int fd);
  void tick(Instant now);
  void find_address(Instant now, Peer& peer);
  void take_addresses(Instant now);
  void connect(Instant now, Peer& peer, const sockaddr_storage& address);
  void come_up(Instant now, Peer& peer);
  void end(Instant now, Peer& peer, const std::string& why);
  bool transmit(Peer& peer, Bytes&& frame, FrameKind kind);
  void end_stream(const Peer& peer);
  void release_due(Instant now);
  void handle_control(Instant now);
  void handle_link_events(Instant now, Peer& peer);
  void log_refusals(Instant now);
  bool receive_one(Instant now, std::vector<Received>& frames);
  void take_frame(Instant now, BytesView route, zmq::message_t& message, std::vector<Received>& frames);
  std::optional<Bytes> unpack(Instant now, Peer& peer, FrameKind kind, BytesView body);
  void note_source(Instant now, Peer& peer, int fd);
  bool is_arriving(Instant now, Peer& peer);
  void refuse_frame(Instant now, Peer& peer, const std::string& why);
  bool cut(const Peer& peer) const { return cut_[raw(peer.node.region)]; }
  Peer* find(NodeNumber number);
  // Returns nullptr if the topology no longer has the sender, or has another key for it.
  Peer* find_sender(const zmq::message_t& message);
  void log(LogLevel level, const std::string& phrase, const std::string& fields);

  EventLog& log_;
  const std::string who_;  // the first fields of every log line
  const RegionId region_;
  zmq::context_t& context_;
  const PeerLink::Keys keys_;
  topology::Resolver resolver_;
  std::unique_ptr<ZapHandler> zap_;  // must outlive the router, whose connections it authenticates
  zmq::socket_t router_;
  const int control_fd_;  // epoll over the monitors and the ZAP handler: one descriptor however many peers
  const std::vector<uint16_t> ports_;  // the router's listening ports
  std::map<NodeNumber, Peer> peers_;
  std::vector<LinkShaper> shapers_;  // by region
  std::vector<bool> cut_;            // by region
  std::vector<LinkChange> changes_;  // for the next receive()
  const Duration pause_max_;
  Instant next_try_{INT64_MIN};
  LogLimit zap_log_;
  TransportStats stats_;
  Prng random_{uint64_t{std::random_device()()} << 32 | std::random_device()()};
  std::optional<Compression> compression_;
};

ZmqTransport::ZmqTransport(const topology::Topology& topology, const topology::Node& self, EventLog& log,
                           zmq::context_t& context, PeerLink::Keys&& keys, zmq::socket_t router,
                           std::unique_ptr<ZapHandler> zap, int control_fd, std::vector<uint16_t> ports,
                           const TransportConfig& config)
    : log_(log),
      who_(" region=" + topology.regions[raw(self.region)].name + " node=" + self.name),
      region_(self.region),
      context_(context),
      keys_(std::move(keys)),
      resolver_(topology::find_address, config.working),
      zap_(std::move(zap)),
      router_(std::move(router)),
      control_fd_(control_fd),
      ports_(std::move(ports)),
      shapers_(make_shapers(topology, self.region)),
      cut_(topology.regions.size(), false),
      pause_max_(std::max(kPauseMax, Duration::millis(1000 * static_cast<int64_t>(topology.nodes.size()) /
                                                      kTriesPerSecond))) {
  for (const auto& node : topology.nodes)
    if (node.region != self.region) peers_[node.number].node = node;
  if (config.compresses) compression_.emplace(random_.next());
  watch(zap_->event_fd());
  watch(resolver_.fd());
}

ZmqTransport::~ZmqTransport() {
  for (auto& [number, peer] : peers_)
    if (peer.link) peer.link->set_linger(kCloseLingerMs);
  close(control_fd_);
}

// A peer whose address has changed listens at its old address until it restarts.
bool ZmqTransport::keeps_link(const Peer& peer, const topology::Topology& topology) const {
  const topology::Node* node = topology.find(peer.node.number);
  return node != nullptr && node->region != region_ && node->public_key == peer.node.public_key &&
         (peer.up || node->peer.text() == peer.node.peer.text());
}

void ZmqTransport::adopt(Instant now, const topology::Topology& topology) {
  zap_->adopt(topology);
  for (auto& [number, peer] : peers_)  // end() uses the shapers, so it runs before they are moved.
    if (!keeps_link(peer, topology) && peer.link) end(now, peer, "the topology has changed");
  std::vector<LinkShaper> shapers = make_shapers(topology, region_);
  std::vector<bool> is_kept(shapers.size());
  for (const auto& [number, peer] : peers_)
    if (const size_t region = raw(peer.node.region); region < shapers.size() && !is_kept[region]) {
      is_kept[region] = true;
      shapers[region].inherit(now, std::move(shapers_[region]));
    }
  const auto is_far = [this](const topology::Node* node) {
    return node != nullptr && node->region != region_;
  };
  std::erase_if(peers_, [&](const auto& one) { return !is_far(topology.find(one.first)); });
  shapers_ = std::move(shapers);
  cut_.resize(shapers_.size());
  for (const topology::Node& node : topology.nodes)
    if (is_far(&node)) peers_[node.number].node = node;
  next_try_ = now;
  release_due(now);  // On a link that is no longer shaped, new frames must not pass the held frames.
}

void ZmqTransport::watch(int fd) {
  epoll_event event{};
  event.events = EPOLLIN;
  event.data.fd = fd;
  ensure(epoll_ctl(control_fd_, EPOLL_CTL_ADD, fd, &event) == 0, "an epoll set takes a descriptor");
}

// Retries every link that is down, so that reconnecting does not depend on ZeroMQ's events.
void ZmqTransport::tick(Instant now) {
  if (now < next_try_) return;
  next_try_ = Instant::never();
  for (auto& [number, peer] : peers_) {
    if (peer.up || peer.finding) continue;
    if (peer.due <= now && peer.link)
      end(now, peer, "no answer");
    else if (peer.due <= now)
      find_address(now, peer);
    if (!peer.finding) next_try_ = std::min(next_try_, peer.due);
  }
}

void ZmqTransport::find_address(Instant now, Peer& peer) {
  if (peer.changed == Instant{INT64_MIN}) peer.changed = now;
  const auto address = resolver_.find(raw(peer.node.number), peer.node.peer);
  peer.finding = !address;
  if (address) connect(now, peer, *address);
}

void ZmqTransport::take_addresses(Instant now) {
  for (const topology::FoundAddress& found : resolver_.take()) {
    Peer* peer = find(NodeNumber{static_cast<uint16_t>(found.of)});
    if (peer == nullptr) continue;  // The node has left the cluster.
    peer->finding = false;
    if (!found.fault.empty() && peer->unresolved_log.allow(now))
      log(LogLevel::warn, "peer name does not resolve",
          "peer=" + peer->node.name + " last_working_address=" + topology::endpoint_of(*found.address) +
              " reason=\"" + found.fault + "\"");
    if (found.address)
      connect(now, *peer, *found.address);
    else
      end(now, *peer, found.address.error().message);
  }
}

void ZmqTransport::connect(Instant now, Peer& peer, const sockaddr_storage& address) {
  const Bytes route = compression_ ? Bytes(kReadsSharedEnds) + std::to_string(random_.next()) : Bytes();
  auto link = PeerLink::open(context_, topology::endpoint_of(address), peer.node.public_key, keys_, route);
  if (!link) return end(now, peer, link.error().message);
  peer.link = std::move(*link);
  peer.bypass = BypassLink([this, address, key = peer.node.public_key] {
    return PeerLink::open(context_, topology::endpoint_of(address), key, keys_);
  });
  watch(peer.link->monitor_fd());
  peer.due = now + kTry;
  next_try_ = std::min(next_try_, peer.due);
}

void ZmqTransport::come_up(Instant now, Peer& peer) {
  peer.up = true;
  resolver_.note_working(raw(peer.node.number));
  peer.changed = now;
  next_try_ = now;  // tick() recomputes this, because it may have been this peer's timeout.
  log(LogLevel::info, "peer link up", "peer=" + peer.node.name);
  if (!cut(peer)) changes_.push_back({peer.node.number, true});
}

// Closes the link, drops its queued frames, and schedules a reconnect.
void ZmqTransport::end(Instant now, Peer& peer, const std::string& why) {
  if (peer.link) epoll_ctl(control_fd_, EPOLL_CTL_DEL, peer.link->monitor_fd(), nullptr);
  peer.link.reset();
  peer.bypass = {};
  end_stream(peer);
  if (peer.up) peer.reads_compressed = false;  // Its next process may be of an older version.
  if (peer.up && now - peer.changed > kPauseMax) peer.pause = kPause;
  peer.due = now + peer.pause;
  peer.pause = std::min(peer.pause + peer.pause, pause_max_);
  next_try_ = std::min(next_try_, peer.due);
  if (std::exchange(peer.up, false)) {
    peer.changed = now;
    peer.missed_log = LogLimit(Duration::seconds(600));
    log(LogLevel::info, "peer link down", "peer=" + peer.node.name + " reason=\"" + why + "\"");
    if (!cut(peer)) changes_.push_back({peer.node.number, false});
  } else if (now - peer.changed > kMissedAfter && peer.missed_log.allow(now)) {
    log(LogLevel::warn, "no link to a peer",
        "peer=" + peer.node.name + " address=" + peer.node.peer.endpoint() + " seconds=" +
            std::to_string((now - peer.changed).as_millis() / 1000) + " reason=\"" + why + "\"");
  }
}

ZmqTransport::Peer* ZmqTransport::find(NodeNumber number) {
  const auto found = peers_.find(number);
  return found == peers_.end() ? nullptr : &found->second;
}

ZmqTransport::Peer* ZmqTransport::find_sender(const zmq::message_t& message) {
  const auto sender = sender_of(message);
  Peer* peer = sender ? find(sender->node) : nullptr;
  return peer != nullptr && peer->node.public_key == sender->public_key ? peer : nullptr;
}

void ZmqTransport::log(LogLevel level, const std::string& phrase, const std::string& fields) {
  log_.write(level, phrase + who_ + " " + fields);
}

bool ZmqTransport::send(Instant now, NodeNumber to, Bytes&& frame, bool urgent) {
  Peer* peer = find(to);
  if (peer != nullptr && frame.size() > kPeerFrameBytesMax)
    if (const auto held_back = peer->oversized_log.allow(now))
      log(LogLevel::error, "a frame is too large to be sent",
          "to=" + peer->node.name + " bytes=" + std::to_string(frame.size()) +
              " at_most=" + std::to_string(kPeerFrameBytesMax) + " held_back=" + std::to_string(*held_back));
  if (peer == nullptr || frame.size() > kPeerFrameBytesMax || cut(*peer)) {
    ++stats_.dropped;
    return false;
  }
  LinkShaper& shaper = shapers_[raw(peer->node.region)];
  if (shaper.shapes()) release_due(now);
  // A frame that overtakes others cannot be a part of their stream. A cap counts compressed bytes.
  const size_t plain_bytes = frame.size();
  const bool ahead = shaper.shapes() && (urgent || shaper.overtakes(now, to, plain_bytes));
  const bool packs = compression_ && peer->up && peer->reads_compressed && !ahead;
  const FrameKind kind =
      packs ? compression_->pack(now, to, frame, peer->reads_shared_ends) : FrameKind::node;
  const size_t bytes = frame.size();
  if (!shaper.shapes()) {
    if (!transmit(*peer, std::move(frame), kind)) return false;
  } else if (!peer->up || !shaper.hold(now, to, std::move(frame), ahead, kind)) {
    if (compression_) compression_->restart(to);
    ++stats_.dropped;
    return false;
  }
  ++stats_.frames_sent;
  stats_.bytes_sent += bytes;
  stats_.plain_bytes_sent += plain_bytes;
  return true;
}

void ZmqTransport::send_copy(Instant now, NodeNumber to, Bytes&& frame) {
  if (const Peer* peer = find(to); peer != nullptr && peer->up && !cut(*peer))
    shapers_[raw(peer->node.region)].hold(now, to, std::move(frame), true, FrameKind::copy);
}

bool ZmqTransport::transmit(Peer& peer, Bytes&& frame, FrameKind kind) {
  if (kind == FrameKind::copy) return peer.bypass.send(frame);
  const bool splits = peer.reads_parts && kind == FrameKind::node && frame.size() > kUnsplitFrameBytesMax;
  if (peer.link && (splits ? peer.link->send_parts(std::move(frame)) : peer.link->send(frame, kind)))
    return true;
  ++stats_.dropped;
  if (kind != FrameKind::node) end_stream(peer);
  return false;
}

// Restarts compression, because a peer that misses a compressed frame cannot read the later frames.
void ZmqTransport::end_stream(const Peer& peer) {
  if (!compression_) return;
  compression_->restart(peer.node.number);
  stats_.dropped += shapers_[raw(peer.node.region)].drop_compressed(peer.node.number);
}

void ZmqTransport::release_due(Instant now) {
  for (auto& shaper : shapers_)
    while (auto held = shaper.pop(now))
      if (Peer* peer = find(held->to)) transmit(*peer, std::move(held->frame), held->kind);
}

void ZmqTransport::renew(Instant now, NodeNumber number) {
  Peer* peer = find(number);
  if (peer != nullptr && peer->up) end(now, *peer, "it carries nothing");
}

bool ZmqTransport::receive(Instant now, size_t frames_max, std::vector<Received>& frames,
                           std::vector<LinkChange>& changes) {
  release_due(now);
  handle_control(now);
  if (compression_) compression_->tick(now);
  tick(now);  // Timeouts are checked after the events, because this node may have been too busy to read them.
  changes.insert(changes.end(), changes_.begin(), changes_.end());
  changes_.clear();
  const size_t first = frames.size();
  const uint64_t bytes = stats_.plain_bytes_received;
  while (frames.size() - first < frames_max && stats_.plain_bytes_received - bytes < kReceiveBytesMax)
    if (!receive_one(now, frames)) return false;
  return true;
}

bool ZmqTransport::receive_one(Instant now, std::vector<Received>& frames) {
  zmq::message_t route;
  if (!topology::try_receive(router_, route)) return false;
  zmq::message_t message;
  if (route.more() && topology::try_receive(router_, message))
    take_frame(now, route.to_string_view(), message, frames);
  return true;
}

void ZmqTransport::take_frame(Instant now, BytesView route, zmq::message_t& message,
                              std::vector<Received>& frames) {
  auto frame = message.more() ? join_parts(message, router_, kPeerFrameBytesMax) : std::nullopt;
  Peer* peer = find_sender(message);
  // The sender's key was replaced while it was connected, or the connection has no user id, because ZeroMQ
  // admits connections unauthenticated while no ZAP handler runs. The frame is dropped in both cases.
  if (peer == nullptr) {
    ++stats_.invalid;
    return;
  }
  if (message.more() && !frame) return refuse_frame(now, *peer, "problem=\"a message of several parts\"");
  const auto head = read_head(message.to_string_view());
  const bool is_copy = head && head->kind == static_cast<uint8_t>(FrameKind::copy);
  if (!is_copy) {
    note_source(now, *peer, zmq_msg_get(message.handle(), ZMQ_SRCFD));
    peer->reads_compressed = route.starts_with(kReadsCompressed);
    peer->reads_parts = route.starts_with(kReadsParts);
    peer->reads_shared_ends = route.starts_with(kReadsSharedEnds);
  }
  if (!head) return refuse_frame(now, *peer, "problem=\"too short for a head\"");
  const auto kind = is_copy ? FrameKind::node : static_cast<FrameKind>(head->kind);
  const FrameKind last_kind = compression_ ? FrameKind::shared_end : FrameKind::node;
  if (head->version != kFrameVersion || kind < FrameKind::node || kind > last_kind ||
      kind == FrameKind::segment)
    return refuse_frame(now, *peer,
                        "problem=\"another protocol version\" found=" + std::to_string(head->version) + "/" +
                            std::to_string(head->kind) + " expected=" + std::to_string(kFrameVersion) + "/1");
  const BytesView body = message.to_string_view().substr(kFrameHeadBytes);
  if (!frame) frame = unpack(now, *peer, kind, body);  // A cut link keeps its compression stream, too.
  if (!frame) return;
  if (cut(*peer)) {
    ++stats_.dropped;
    return;
  }
  ++stats_.frames_received;
  stats_.bytes_received += message.more() ? frame->size() : body.size();
  stats_.plain_bytes_received += frame->size();
  frames.push_back({peer->node.number, std::move(*frame)});
}

// Returns nothing if the frame has nothing for the engine.
std::optional<Bytes> ZmqTransport::unpack(Instant now, Peer& peer, FrameKind kind, BytesView body) {
  if (kind == FrameKind::node || !compression_) return Bytes(body);
  if (kind == FrameKind::stream_refused) {
    compression_->on_refusal(now, peer.node.number, body);
    return std::nullopt;
  }
  Compression::Unpacked unpacked = compression_->unpack(peer.node.number, kind, body);
  if (!unpacked.refusal.empty() && peer.link) peer.link->send(unpacked.refusal, FrameKind::stream_refused);
  if (unpacked.is_damaged) refuse_frame(now, peer, "problem=\"a damaged compressed frame\"");
  if (!unpacked.frame && !unpacked.is_damaged) ++stats_.dropped;
  return std::move(unpacked.frame);
}

// The system reuses descriptors, so a descriptor belongs to the peer that has used it last.
void ZmqTransport::note_source(Instant now, Peer& peer, int fd) {
  peer.received = now;
  if (peer.inbound_fd == fd) return;
  for (auto& [number, other] : peers_)
    if (other.inbound_fd == fd) other.inbound_fd = -1;
  peer.inbound_fd = fd;
  if (peer.up) return;
  // The peer knows this node now. An attempt that it has refused earlier would hang until its timeout.
  peer.due = std::min(peer.due, now + kTryOnceKnown);
  next_try_ = std::min(next_try_, peer.due);
}

// ZeroMQ shows only whole frames, so the kernel is asked whether part of one has arrived lately.
bool ZmqTransport::is_arriving(Instant now, Peer& peer) {
  if (peer.inbound_fd < 0 || now - peer.received < kSlowFrame) return false;
  const auto progress = topology::tcp_progress(peer.inbound_fd);
  if (progress) {
    const Instant last_byte = now - progress->since_received;
    if (last_byte < std::max(peer.received + kSlowFrame, now - kSlowFrame * 2)) return false;
    if (std::ranges::count(ports_, topology::local_port(peer.inbound_fd).value_or(0)) > 0) return true;
  }
  peer.inbound_fd = -1;  // It was closed, and may be a client's connection by now.
  return false;
}

void ZmqTransport::look(Instant now, std::vector<NodeNumber>& arriving, std::vector<SlowSend>& sending) {
  for (auto& [number, peer] : peers_) {
    peer.bypass.tick(now);
    if (cut(peer)) continue;
    if (is_arriving(now, peer)) arriving.push_back(number);
    if (!peer.up) continue;
    const Duration waited =
        shapers_[raw(peer.node.region)].backlog(now) + peer.link->backlog(now).value_or(Duration{});
    if (waited > Duration{}) sending.push_back({number, waited});
  }
}

void ZmqTransport::refuse_frame(Instant now, Peer& peer, const std::string& why) {
  ++stats_.invalid;
  if (const auto held_back = peer.invalid_log.allow(now))
    log(LogLevel::error, "peer frame refused",
        "peer=" + peer.node.name + " " + why + " held_back=" + std::to_string(*held_back));
}

void ZmqTransport::handle_control(Instant now) {
  epoll_event ready[1];
  if (epoll_wait(control_fd_, ready, 1, 0) <= 0) return;
  take_addresses(now);
  for (auto& [number, peer] : peers_) handle_link_events(now, peer);
  log_refusals(now);
}

void ZmqTransport::handle_link_events(Instant now, Peer& peer) {
  while (peer.link) {
    const auto event = peer.link->next_event();
    if (!event) return;
    if (*event == PeerLink::Event::up) {
      come_up(now, peer);
      continue;
    }
    const bool refused = *event == PeerLink::Event::ended && !peer.up;
    end(now, peer,
        peer.up   ? "the connection broke"
        : refused ? "the handshake failed"
                  : "nobody takes connections there");
    if (!refused) continue;
    if (!cut(peer)) changes_.push_back({peer.node.number, false, true});
    if (const auto held_back = peer.rejected_log.allow(now))
      log(LogLevel::warn, "peer handshake failed",
          "peer=" + peer.node.name + " address=" + peer.node.peer.endpoint() +
              " hint=\"another service may answer there, our key may be missing in its topology, or its key "
              "differs from the one in ours\" held_back=" +
              std::to_string(*held_back));
  }
}

void ZmqTransport::log_refusals(Instant now) {
  for (const auto& refusal : zap_->take_refusals())
    if (const auto held_back = zap_log_.allow(now))
      log(LogLevel::warn, "connection refused",
          "address=" + refusal.address +
              " public_key=" + (refusal.public_key.empty() ? "none" : refusal.public_key) + " reason=\"" +
              refusal.reason + "\" held_back=" + std::to_string(*held_back));
}

Instant ZmqTransport::next_deadline() const {
  Instant next = next_try_;
  for (const auto& shaper : shapers_) next = std::min(next, shaper.next_due());
  return next;
}

void ZmqTransport::set_cut(const std::vector<RegionId>& regions) {
  std::vector<bool> cut(cut_.size(), false);
  for (const auto region : regions)
    if (raw(region) < cut.size()) cut[raw(region)] = true;
  for (const auto& [number, peer] : peers_) {
    const size_t region = raw(peer.node.region);
    if (cut[region]) end_stream(peer);
    if (cut[region] != cut_[region] && peer.up) changes_.push_back({number, !cut[region]});
  }
  for (size_t region = 0; region < cut.size(); ++region)
    if (cut[region]) stats_.dropped += shapers_[region].clear();
  cut_ = std::move(cut);
}

TransportStats ZmqTransport::stats() const {
  TransportStats stats = stats_;
  stats.refused = zap_->refused();
  return stats;
}

// Host names are resolved, and "*" is every interface.
Status bind_router(zmq::socket_t& router, const topology::Address& address) {
  std::string endpoint = "tcp://*:" + std::to_string(address.port);
  if (address.host != "*") {
    const auto at = topology::find_address(address);
    if (!at) return {Errc::io, "peer address: " + at.error().message};
    endpoint = topology::endpoint_of(*at);
    if (at->ss_family == AF_INET6) router.set(zmq::sockopt::ipv6, true);
  }
  const int error = topology::zmq_error_of([&] { router.bind(endpoint); });
  return error == 0 ? ok() : Status(Errc::io, bind_failure(address, "peer", error));
}

Result<zmq::socket_t> open_router(zmq::context_t& context, const topology::Node& self,
                                  const TransportConfig& config) {
  auto router = topology::open_socket(context, zmq::socket_type::router);
  if (!router) return router;
  set_tcp_options(*router, kPeerFrameBytesMax + kFrameHeadBytes);
  router->set(zmq::sockopt::curve_server, true);
  router->set(zmq::sockopt::curve_secretkey, config.secret_key);
  router->set(zmq::sockopt::zap_domain, kZapDomain);
  router->set(zmq::sockopt::rcvhwm, kReceivedFramesMax);
  router->set(zmq::sockopt::sndhwm, 1);  // nothing is ever sent on it
  for (const topology::Address& address : config.listen.empty() ? std::vector{self.peer} : config.listen)
    if (Status bound = bind_router(*router, address); !bound) return bound.error();
  return router;
}

}  // namespace

Result<std::unique_ptr<Transport>> Transport::open(const TransportConfig& config,
                                                   const topology::Topology& topology,
                                                   zmq::context_t& zmq_context, EventLog& log) {
  const topology::Node* self = topology.find(config.self);
  if (self == nullptr)
    return {Errc::invalid, "the topology has no node with number " + std::to_string(raw(config.self))};
  const auto public_key = public_key_of(config.secret_key);
  if (!public_key) return public_key.error();
  if (*public_key != self->public_key)
    return {Errc::invalid, "the secret key of node " + self->name + " belongs to public key " + *public_key +
                               ", but the topology gives it " + self->public_key};
  for (const topology::Node& node : topology.nodes)
    if (node.region != self->region && !is_key(node.public_key))
      return {Errc::invalid, "the topology's public key of node " + node.name + " is not a CURVE key in Z85"};
  auto zap = ZapHandler::start(zmq_context, topology, *self);
  if (!zap) return zap.error();
  auto router = open_router(zmq_context, *self, config);
  if (!router) return router.error();
  const int control = epoll_create1(EPOLL_CLOEXEC);
  if (control < 0)
    return {Errc::io, std::string("no file descriptor for an epoll set: ") + std::strerror(errno)};
  std::vector<uint16_t> ports{self->peer.port};
  for (const topology::Address& address : config.listen) ports.push_back(address.port);
  std::unique_ptr<Transport> transport = std::make_unique<ZmqTransport>(
      topology, *self, log, zmq_context, PeerLink::Keys{*public_key, config.secret_key}, std::move(*router),
      std::move(*zap), control, std::move(ports), config);
  return transport;
}

}  // namespace atolldb::wan
