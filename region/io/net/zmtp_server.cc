#include "region/io/net/zmtp_server.h"

#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "region/io/log/log_line.h"
#include "region/io/net/client_socket.h"
#include "region/io/os/clock.h"
#include "region/request/request_codec.h"
#include "wan/io/socket_options.h"

namespace atolldb::region {
namespace {

constexpr uint64_t kZmtpListenerId = 0, kZmtpWakeId = 1;  // Connections have the ids above these.
constexpr Duration kZmtpExpireEvery = Duration::millis(250);
constexpr size_t kZmtpAcceptsATurn = 16;
constexpr size_t kZmtpAlwaysAdmitted = 64;  // This many clients are admitted even if descriptors are scarce.
// Only a little is read beyond the end of a frame, because a paused connection has to buffer those bytes.
constexpr size_t kZmtpReadAheadBytes = 16u << 10, kZmtpTransferBytes = 256u << 10;
// Each frame counts as its size plus kZmtpFrameCharge, so at most 64 frames of one connection can wait.
constexpr size_t kZmtpFrameCharge = 4u << 10, kZmtpConnectionBytesMax = 64 * kZmtpFrameCharge;
// Large frames must not starve smaller frames. A connection may therefore always have one small frame, and
// frames up to the medium size may exceed the input budget by a quarter.
constexpr size_t kZmtpSmallBytes = 16u << 10, kZmtpMediumBytes = 2u << 20;
// A large frame must arrive at least this fast while other frames wait for the memory that it reserves.
constexpr int64_t kZmtpBytesPerSecondLeast = 64 << 10;

// "[::1]:7000" becomes "::1".
std::string without_port(const std::string& address) {
  const std::string host = address.substr(0, address.rfind(':'));
  return host.starts_with('[') ? host.substr(1, host.size() - 2) : host;
}

}  // namespace

struct ZmtpServer::Connection {
  Connection(uint64_t number, int socket, const std::string& from, const ZmtpSecurity* security)
      : id(number),
        fd(socket),
        address(from),
        session(security, without_port(from), kClientFrameBytesMax + wan::kWireOverheadBytes) {}

  bool has_output() { return !session.output().empty() || !queued.empty(); }

  const uint64_t id;
  int fd;  // -1 once the connection is closed
  const std::string address;
  ZmtpSession session;
  std::shared_ptr<Peer> peer;  // null until the handshake is complete
  const std::shared_ptr<Seat> seat = std::make_shared<Seat>();
  uint32_t watched = EPOLLIN;

  std::shared_ptr<wan::ByteGauge> input = std::make_shared<wan::ByteGauge>();
  Charge frame;         // the arriving frame's share of the input budget
  bool paused = false;  // The next frame waits for room in the input budget.
  Bytes unread;         // the bytes that were read after the header of the waiting frame
  Instant began, heard;
  Instant paid_until;  // The frame has kept up the minimum rate until this time.

  std::deque<Outgoing> queued;
  std::vector<Charge> in_output;  // the charges of the messages in the session's output
  size_t sent = 0;                // the bytes of the session's output that were sent
  bool pong_waits = false;
};

ZmtpServer::ZmtpServer(Listener listener, std::optional<ZmtpSecurity> security, const ZmtpLimits& limits,
                       std::string node, EventLog& log)
    : security_(std::move(security)),
      limits_(limits),
      node_(std::move(node)),
      log_(log),
      listener_(std::move(listener)),
      last_id_(kZmtpWakeId),
      scratch_(kZmtpTransferBytes, '\0') {
  watch(listener_.fd(), kZmtpListenerId, EPOLL_CTL_ADD, EPOLLIN);
  watch(wake_fd_.get(), kZmtpWakeId, EPOLL_CTL_ADD, EPOLLIN);
  thread_ = std::thread([this] { run(); });
}

ZmtpServer::~ZmtpServer() {
  {
    const std::lock_guard lock(mutex_);
    stop_by_ = system_now().monotonic + linger_;
  }
  flush();
  thread_.join();
}

// -- Called by the event loop

std::optional<ZmtpServer::Message> ZmtpServer::take() {
  std::optional<Message> message;
  {
    const std::lock_guard lock(mutex_);
    if (inbox_.empty()) return std::nullopt;
    message = std::move(inbox_.front().message);
    inbox_.pop_front();
    if (inbox_.empty()) arrived_fd_.drain();
  }
  if (some_paused_.exchange(false)) wake_fd_.signal();
  return message;
}

bool ZmtpServer::send(const Peer& to, Bytes&& message, const std::shared_ptr<wan::ByteGauge>& waiting) {
  if (to.gone) return false;
  Charge charge(waiting, message.size() + sizeof(Outgoing));
  const std::lock_guard lock(mutex_);
  outbox_.push_back({to.id, std::move(message), std::move(charge)});
  return true;
}

void ZmtpServer::flush() const { wake_fd_.signal(); }

// -- Run by the port's own thread

void ZmtpServer::run() {
  pthread_setname_np(pthread_self(), "client port");
  while (turn()) continue;
  part();
}

// Runs one iteration of the thread's loop. Returns false when the thread has to exit.
bool ZmtpServer::turn() {
  std::array<epoll_event, 64> events{};
  const bool idle = connections_.empty() && accepting_;
  const int count = epoll_wait(epoll_.get(), events.data(), static_cast<int>(events.size()),
                               idle ? -1 : static_cast<int>(kZmtpExpireEvery.as_millis()));
  now_ = system_now().monotonic;
  for (int i = 0; i < count; ++i) {
    const epoll_event& event = events.at(static_cast<size_t>(i));
    const uint64_t id = event.data.u64;
    if (id == kZmtpListenerId) accept();
    if (id == kZmtpWakeId) take_outgoing();
    if (id <= kZmtpWakeId) continue;
    Connection& connection = *connections_.at(id);
    if ((event.events & EPOLLOUT) != 0) write(connection);
    if ((event.events & ~uint32_t{EPOLLOUT}) != 0) read(connection);
  }
  // After a stall of the whole process, the input that arrived meanwhile is read before timeouts are checked.
  if (count >= 0 && now_ >= next_expiry_) expire();
  for (const uint64_t id : std::exchange(ended_, {})) connections_.erase(id);
  if (!paused_.empty()) resume();
  hand_over();
  if (!ends_) return true;
  return now_ < *ends_ &&
         std::ranges::any_of(connections_, [](const auto& one) { return one.second->has_output(); });
}

void ZmtpServer::watch(int fd, uint64_t id, int operation, uint32_t events) const {
  ensure_epoll_ctl(epoll_, operation, fd, {events, {.u64 = id}});
}

void ZmtpServer::watch(Connection& connection) const {
  const uint32_t events =
      (connection.paused ? 0 : uint32_t{EPOLLIN}) | (connection.has_output() ? uint32_t{EPOLLOUT} : 0);
  if (connection.fd >= 0 && std::exchange(connection.watched, events) != events)
    watch(connection.fd, connection.id, EPOLL_CTL_MOD, events);
}

void ZmtpServer::accept() {
  for (size_t i = 0; i < kZmtpAcceptsATurn; ++i) {
    std::string from;
    const int fd = listener_.accept(from);
    if (fd < 0) {
      // Without a free descriptor the listener stays readable, so it is not watched until the next expire().
      accepting_ = errno == EAGAIN || errno == EINTR || errno == ECONNABORTED;
      if (!accepting_) watch(listener_.fd(), kZmtpListenerId, EPOLL_CTL_MOD, 0);
      return;
    }
    // The system gives out the lowest free descriptor, so all below `fd` are in use.
    const bool scarce =
        static_cast<size_t>(fd) >= limits_.descriptors_max && connections_.size() >= kZmtpAlwaysAdmitted;
    ++last_id_;
    if (scarce || connections_.size() >= limits_.connections_max ||
        !try_epoll_ctl(epoll_, EPOLL_CTL_ADD, fd, {EPOLLIN, {.u64 = last_id_}})) {
      ::close(fd);
      log(LogLevel::warn, refused_log_, "client refused",
          " connections=" + std::to_string(connections_.size()));
      continue;
    }
    // These options drop a client that stops reading within seconds, which frees its queued replies.
    set_ring_socket_options(fd);
    auto& connection = connections_[last_id_];
    connection = std::make_unique<Connection>(last_id_, fd, from, security_ ? &*security_ : nullptr);
    connection->input->total = input_;
    connection->began = connection->heard = now_;
    write(*connection);
  }
}

void ZmtpServer::read(Connection& connection) {
  if (connection.fd < 0) return;
  if (connection.paused) return end(connection, {});  // While it is paused, epoll reports only errors.
  const size_t wanted =
      std::clamp(connection.session.missing_bytes(), kZmtpReadAheadBytes, kZmtpTransferBytes);
  const ssize_t size = recv(connection.fd, scratch_.data(), wanted, 0);
  if (size < 0 && (errno == EAGAIN || errno == EINTR)) return;
  if (size <= 0) return end(connection, {});
  connection.heard = now_;
  connection.paid_until =
      std::min(now_, connection.paid_until + Duration::micros(size * 1'000'000 / kZmtpBytesPerSecondLeast));
  consume(connection, {scratch_.data(), static_cast<size_t>(size)});
}

void ZmtpServer::consume(Connection& connection, BytesView input) {
  using Step = ZmtpSession::Step;
  ZmtpSession& session = connection.session;
  for (Step step{}; connection.fd >= 0 && (step = session.read(input)) != Step::needs_input;) {
    if (step == Step::failed) {
      write(connection);
      return end(connection, session.problem());
    }
    if (step == Step::opened) {
      connection.peer = std::make_shared<Peer>();
      connection.peer->id = connection.id;
      connection.peer->seat = connection.seat;
      connection.peer->client = session.client();
    } else if (step == Step::message) {
      arrived_.push_back({{connection.peer, session.take_message(), Instant{monotonic_time().ns}},
                          std::move(connection.frame)});
    } else if (step != Step::frame_begins) {
      connection.frame = {};
      if (step == Step::heartbeat) answer_heartbeat(connection);
    } else if (!admit(connection)) {
      connection.paused = true;
      connection.unread = Bytes(input);
      paused_.push_back(connection.id);
      break;
    }
  }
  write(connection);
}

// Reserves input budget for the frame whose header has been read. Returns false if there is no room.
bool ZmtpServer::admit(Connection& connection) {
  const size_t bytes = connection.session.frame_bytes(), own = connection.input->load();
  if (own >= kZmtpConnectionBytesMax) return false;
  const size_t budget =
      limits_.input_bytes_max + (bytes <= kZmtpMediumBytes ? limits_.input_bytes_max / 4 : 0);
  if (input_->load() + bytes > budget && (bytes > kZmtpSmallBytes || own > 0)) return false;
  connection.frame = Charge(connection.input, bytes + kZmtpFrameCharge);
  connection.heard = connection.paid_until = now_;
  return true;
}

// One PONG waits at most, however many PINGs a client sends without reading.
void ZmtpServer::answer_heartbeat(Connection& connection) {
  if (connection.pong_waits) write(connection);
  if (std::exchange(connection.pong_waits, true))
    return log(
        LogLevel::info, heartbeat_log_, "client heartbeat not answered",
        " client=" + connection.address + log_field("reason", "the client has not read the previous answer"));
  connection.session.answer_heartbeat();
}

void ZmtpServer::resume() {
  some_paused_ = true;  // This is set before the budget is checked, so that a later take() wakes the thread.
  for (const uint64_t id : std::exchange(paused_, {})) {
    const auto at = connections_.find(id);
    if (at == connections_.end() || at->second->fd < 0) continue;
    Connection& connection = *at->second;
    connection.paused = !admit(connection);
    if (connection.paused)
      paused_.push_back(id);
    else
      consume(connection, std::exchange(connection.unread, {}));
  }
}

void ZmtpServer::hand_over() {
  if (arrived_.empty()) return;
  const std::lock_guard lock(mutex_);
  if (inbox_.empty()) arrived_fd_.signal();
  for (Incoming& one : arrived_) inbox_.push_back(std::move(one));
  arrived_.clear();
  if (!paused_.empty()) some_paused_ = true;
}

void ZmtpServer::take_outgoing() {
  wake_fd_.drain();
  std::vector<Outgoing> outgoing;
  {
    const std::lock_guard lock(mutex_);
    outgoing.swap(outbox_);
    ends_ = stop_by_;
  }
  for (Outgoing& one : outgoing) {
    const auto at = connections_.find(one.to);
    if (at == connections_.end()) continue;
    at->second->queued.push_back(std::move(one));
    if ((at->second->watched & EPOLLOUT) == 0) write(*at->second);
  }
}

// Makes one system call at most, so that a large reply does not hold up other connections.
void ZmtpServer::write(Connection& connection) {
  Bytes& output = connection.session.output();
  for (; !connection.queued.empty() && output.size() < kZmtpTransferBytes; connection.queued.pop_front()) {
    connection.session.write(connection.queued.front().bytes);
    connection.in_output.push_back(std::move(connection.queued.front().charge));
  }
  if (connection.fd >= 0 && !output.empty()) {
    const ssize_t size =
        ::send(connection.fd, output.data() + connection.sent, output.size() - connection.sent, MSG_NOSIGNAL);
    if (size < 0 && errno != EAGAIN && errno != EINTR) return end(connection, {});
    connection.sent += static_cast<size_t>(std::max<ssize_t>(size, 0));
  }
  if (connection.sent == output.size()) {
    output.clear();
    if (output.capacity() > kZmtpReadAheadBytes) output.shrink_to_fit();
    connection.in_output.clear();
    connection.sent = 0;
    connection.pong_waits = false;
  }
  watch(connection);
}

void ZmtpServer::expire() {
  // Time in which this thread did not run is not held against the clients.
  const bool stalled = now_ - std::exchange(next_expiry_, now_ + kZmtpExpireEvery) > kZmtpExpireEvery;
  if (!std::exchange(accepting_, true)) watch(listener_.fd(), kZmtpListenerId, EPOLL_CTL_MOD, EPOLLIN);
  const bool pressed = std::ranges::any_of(paused_, [this](uint64_t id) {
    const auto at = connections_.find(id);
    return at != connections_.end() && at->second->input->load() < kZmtpConnectionBytesMax;
  });
  if (pressed)
    log(LogLevel::warn, full_log_, "client frames wait for memory",
        " connections=" + std::to_string(paused_.size()) + " bytes=" + std::to_string(input_->load()));
  if (stalled) return;
  for (const auto& [id, connection] : connections_) expire(*connection, pressed);
}

void ZmtpServer::expire(Connection& connection, bool pressed) {
  if (!connection.session.is_open()) {
    if (now_ - connection.began > limits_.handshake_max) end(connection, "the handshake did not end in time");
    return;
  }
  if (connection.paused || !connection.session.is_within_frame()) return;
  if (now_ - connection.heard > limits_.half_sent_max)
    end(connection, "the rest of a frame did not come for " +
                        std::to_string(limits_.half_sent_max.as_millis() / 1000) + " s");
  else if (pressed && connection.frame.bytes() > kZmtpSmallBytes &&
           now_ - connection.paid_until > limits_.half_sent_pressed_max)
    end(connection, "a frame of " + std::to_string(connection.session.frame_bytes()) +
                        " bytes came too slowly while others waited for its memory");
}

// The connection stays in connections_ until the end of the loop iteration. An empty `why` is not logged.
void ZmtpServer::end(Connection& connection, const std::string& why) {
  if (connection.fd < 0) return;
  watch(connection.fd, connection.id, EPOLL_CTL_DEL, 0);
  ::close(std::exchange(connection.fd, -1));
  if (connection.peer) connection.peer->gone = true;
  ended_.push_back(connection.id);
  if (!why.empty())
    log(LogLevel::warn, ended_log_, "client connection ended",
        " client=" + connection.address + log_field("reason", why));
}

void ZmtpServer::log(LogLevel level, wan::LogLimit& limit, const std::string& phrase,
                     const std::string& fields) {
  if (const auto held_back = limit.allow(now_))
    log_.write(level, phrase + " node=" + node_ + " door=client" + fields +
                          " held_back=" + std::to_string(*held_back));
}

void ZmtpServer::part() {
  std::vector<int> sockets;
  for (const auto& [id, connection] : connections_)
    if (connection->fd >= 0) sockets.push_back(connection->fd);
  let_answers_arrive(sockets, ends_.value_or(now_) - now_);
  for (const int fd : sockets) ::close(fd);
}

}  // namespace atolldb::region
