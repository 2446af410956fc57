// The thread that looks after the connections of the HTTP port.

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <string>
#include <utility>

#include "region/http/protocol/exchange.h"
#include "region/io/net/client_socket.h"
#include "region/io/os/clock.h"
#include "region/io/ports/http_connection.h"

namespace atolldb::region {
namespace {

constexpr int kLookMs = 500;  // the interval between checks for stalled connections
constexpr int kAcceptsATurn = 64;
constexpr Duration kAcceptPause = Duration::millis(500);  // after descriptors have run out
constexpr size_t kReadBytes = 64u << 10;
constexpr size_t kOutputKeptBytes = 64u << 10;
constexpr int64_t kBodyBytesPerSecondLeast = 8 << 10;  // A body that is this fast may take any time.
constexpr Duration kLinger = Duration::seconds(2);
constexpr Duration kRestAfter = Duration::seconds(1);
constexpr Duration kFlush = Duration::millis(500);  // for sending the last replies at shutdown

constexpr BytesView kNodeTargets[] = {"/healthz",    "/readyz", "/metrics", "/v1/status",
                                      "/v1/cluster", "/v1/me",  "/console"};
constexpr const char* kAtLimit = "this node has reached its connection limit";

bool is_read_of(const http::Call& call, BytesView path) {
  return (call.method == "GET" || call.method == "HEAD") &&
         BytesView(call.target).substr(0, call.target.find('?')) == path;
}

}  // namespace

bool is_health_check(const http::Call& call) {
  return is_read_of(call, "/healthz") || is_read_of(call, "/readyz");
}

bool is_probe(const http::Call& call) { return is_health_check(call) || is_read_of(call, "/metrics"); }

bool asks_for_node(const http::Call& call) {
  return std::any_of(std::begin(kNodeTargets), std::end(kNodeTargets),
                     [&](BytesView path) { return call.target.starts_with(path); });
}

void HttpServer::look_after() {
  pthread_setname_np(pthread_self(), "http");
  while (true) {
    const bool closing = take_back();
    if (closing && flush_until_ == Instant{}) flush_until_ = now_ + kFlush;
    const bool unwritten = std::any_of(connections_.begin(), connections_.end(), [](const auto& one) {
      return one->state == Connection::State::flush;
    });
    if (closing && (!unwritten || now_ >= flush_until_)) return connections_.clear();
    wait();
    for (size_t i = 0; i < connections_.size(); ++i) expire(*connections_[i]);
    std::erase_if(connections_, [](const auto& one) { return one->state == Connection::State::gone; });
    count_ = connections_.size();
  }
}

// Takes back the connections whose requests the workers have answered. Returns whether the server is closing.
bool HttpServer::take_back() {
  std::vector<Connection*> returned;
  bool closing = false;
  {
    const std::lock_guard lock(mutex_);
    returned.swap(returned_);
    closing = closing_;
  }
  now_ = system_now().monotonic;
  for (Connection* connection : returned) answered(*connection);
  return closing;
}

void HttpServer::wait() {
  if (draining_) listener_ = {};
  std::vector<pollfd> fds{{wake_fd_.get(), POLLIN, 0},
                          {now_ < accept_again_ ? -1 : listener_.fd(), POLLIN, 0},
                          {handshakes_ ? handshakes_->fd() : -1, POLLIN, 0}};
  constexpr size_t kOthers = 3;
  std::vector<Connection*> polled;
  for (const auto& connection : connections_) {
    if (connection->state == Connection::State::work || connection->state == Connection::State::late)
      continue;
    const bool writes = connection->state == Connection::State::flush;
    fds.push_back({connection->fd, static_cast<short>(writes ? POLLOUT : POLLIN), 0});
    polled.push_back(connection.get());
  }
  const bool nothing = connections_.empty() && flush_until_ == Instant{} && accept_again_ <= now_;
  poll(fds.data(), fds.size(), nothing ? -1 : kLookMs);
  now_ = system_now().monotonic;
  if (fds[0].revents != 0) wake_fd_.drain();
  for (size_t i = 0; i < polled.size(); ++i) {
    if (fds[i + kOthers].revents == 0) continue;
    Connection& connection = *polled[i];
    if (connection.state == Connection::State::read)
      read(connection);
    else if (connection.state == Connection::State::flush)
      write(connection);
    else if (connection.state == Connection::State::linger)
      linger(connection);
  }
  if (fds[1].revents != 0) accept();
  if (fds[2].revents != 0)
    for (Handshakes::Agreed& one : handshakes_->take()) welcome(one.fd, one.from, &one);
}

void HttpServer::accept() {
  for (int i = 0; i < kAcceptsATurn; ++i) {
    std::string from;
    const int fd = listener_.accept(from);
    if (fd < 0) {
      if (!would_block() && errno != ECONNABORTED) accept_again_ = now_ + kAcceptPause;
      return;
    }
    set_client_socket_options(fd);
    welcome(fd, from, nullptr);
  }
}

// `agreed` is the result of the TLS handshake, or nullptr for an unencrypted connection.
void HttpServer::welcome(int fd, const std::string& from, Handshakes::Agreed* agreed) {
  const size_t handshakes = handshakes_ ? handshakes_->count() : 0;
  if (connections_.size() + handshakes >= limits_.connections_max + limits_.refused_max && !drop_surplus()) {
    ++refused_;
    ::close(fd);
    return;
  }
  const bool surplus = count_admitted() >= limits_.connections_max;
  connections_.push_back(std::make_unique<Connection>(fd, limits_));
  Connection& connection = *connections_.back();
  connection.surplus = surplus;
  connection.opened = connection.heard = now_;
  connection.from = from;
  connection.far = !is_local(from, local_address(fd));
  if (agreed != nullptr) {
    connection.begun_once = true;
    connection.tls = std::move(agreed->stream);
    connection.certificate = std::move(agreed->certificate);
  }
  ++opened_;
  if (agreed != nullptr && !agreed->first.empty()) go_on(connection, agreed->first);
}

size_t HttpServer::count_admitted() const {
  return static_cast<size_t>(std::ranges::count_if(
      connections_, [](const auto& one) { return !one->surplus && one->state != Connection::State::gone; }));
}

// Frees a descriptor by closing the oldest surplus connection or handshake, whichever kind is more numerous,
// so that a flood of one kind cannot displace a probe of the other. Returns false if none can be closed.
bool HttpServer::drop_surplus() {
  const auto is_gone = [](const auto& one) { return one->state == Connection::State::gone; };
  if (std::erase_if(connections_, is_gone) > 0) return true;
  const auto may_end = [](const auto& one) { return one->surplus && one->state != Connection::State::work; };
  const auto surplus = static_cast<size_t>(std::ranges::count_if(connections_, may_end));
  if (handshakes_ && handshakes_->count() > surplus && handshakes_->end_oldest()) return true;
  if (surplus == 0) return false;
  const auto oldest = std::ranges::find_if(connections_, may_end);
  if ((*oldest)->state == Connection::State::read) ++refused_;
  output_bytes_ -= (*oldest)->output_bytes;
  connections_.erase(oldest);
  return true;
}

// Turns a surplus connection into an ordinary one if there is room by now. Returns whether it is ordinary.
bool HttpServer::admit(Connection& connection) {
  if (connection.surplus && (count_admitted() < limits_.connections_max || make_room(*access())))
    connection.surplus = false;
  return !connection.surplus;
}

// In a cluster with users, ends the oldest connection on which nobody has authenticated.
bool HttpServer::make_room(const Access& access) {
  if (access.knows({})) return false;
  const auto oldest = std::ranges::find_if(connections_, [](const auto& connection) {
    const bool waits =
        connection->state == Connection::State::read || connection->state == Connection::State::late;
    return waits && !connection->surplus && !connection->known;
  });
  if (oldest == connections_.end()) return false;
  output_bytes_ -= std::exchange((*oldest)->output_bytes, 0);
  (*oldest)->state = Connection::State::gone;
  return true;
}

void HttpServer::read(Connection& connection) {
  char bytes[kReadBytes];
  const ssize_t size = recv(connection.fd, bytes, sizeof bytes, 0);
  if (size < 0 && would_block()) return;
  const BytesView came(bytes, static_cast<size_t>(std::max<ssize_t>(size, 0)));
  if (came.empty()) {
    connection.state = Connection::State::gone;
  } else if (!std::exchange(connection.begun_once, true) && came.front() == kHandshakeByte) {
    const int fd = handshakes_ ? ::fcntl(connection.fd, F_DUPFD_CLOEXEC, 0) : -1;
    if (fd >= 0) handshakes_->begin(fd, connection.from, came);
    connection.state = Connection::State::gone;
  } else if (connection.tls) {
    connection.tls->receive(came);
    const Bytes plain = connection.tls->read_all();
    if (!plain.empty()) return go_on(connection, plain);
    if (connection.tls->has_ended() || connection.tls->has_failed())
      connection.state = Connection::State::gone;
  } else {
    go_on(connection, came);
  }
}

// Parses newly received bytes. If `bytes` is empty, it parses the buffered part of the next request.
void HttpServer::go_on(Connection& connection, BytesView bytes) {
  using Reader = http::RequestReader;
  Reader& reader = connection.reader;
  if (reader.state() == Reader::State::idle) connection.begun = now_;
  if (connection.body_bytes > 0) {
    const auto earned =
        Duration::micros(static_cast<int64_t>(bytes.size()) * 1'000'000 / kBodyBytesPerSecondLeast);
    connection.begun = std::min(now_, connection.begun + earned);
  }
  connection.heard = now_;
  const Reader::State state = reader.take(bytes);
  connection.body_bytes = reader.body_bytes();
  if (state == Reader::State::refused) return refuse(connection, reader.refusal());
  if (connection.body_bytes > 0 && !admit(connection)) return busy(connection, kAtLimit);
  if (!may_send_much(connection)) return refuse_unknown(connection);
  if (connection.body_bytes > 0 && !has_room_for_bodies())
    return busy(connection, "this node is receiving too many request bodies; try again soon");
  if (state == Reader::State::whole) return hand_over(connection);
  if (!reader.is_waited_for()) return;
  connection.output = "HTTP/1.1 100 Continue\r\n\r\n";
  flush(connection);
}

bool HttpServer::has_room_for_bodies() const {
  size_t all = 0;
  for (const auto& connection : connections_) all += connection->body_bytes;
  return all <= limits_.body_bytes_all_max;
}

// Dispatches a complete request. take_back() writes the answer, so pipelined requests do not recurse.
void HttpServer::hand_over(Connection& connection) {
  connection.call = connection.reader.take_call();
  connection.late_until = {};
  if (!is_probe(connection.call) && !admit(connection)) return busy(connection, kAtLimit);
  // The liveness check waits for nothing, so it must not queue behind calls that wait for the protocol loop.
  if (is_read_of(connection.call, "/healthz")) {
    connection.state = Connection::State::work;
    carry_out(connection);
    const std::lock_guard lock(mutex_);
    returned_.push_back(&connection);
    return wake_fd_.signal();
  }
  Queue& queue = asks_for_node(connection.call) ? node_calls_ : keys_;
  {
    const std::lock_guard lock(mutex_);
    if (queue.waiting.size() < limits_.waiting_max) {
      connection.state = Connection::State::work;
      queue.waiting.push_back(&connection);
    }
  }
  if (connection.state == Connection::State::work) return queue.work.notify_one();
  if (&queue == &keys_) ++overload_refusals_;
  busy(connection, "too many requests wait for this node; try again soon");
}

// Sends the connection's finished answer, unless the answer must be delayed.
void HttpServer::answered(Connection& connection) {
  connection.call = {};
  connection.body_bytes = 0;
  if (connection.late_until > now_)
    connection.state = Connection::State::late;
  else
    flush(connection);
}

void HttpServer::flush(Connection& connection) {
  connection.state = Connection::State::flush;
  connection.heard = now_;
  if (connection.tls) {
    connection.tls->write(connection.output);
    connection.output = std::exchange(connection.tls->output(), {});
  }
  write(connection);
}

void HttpServer::write(Connection& connection) {
  Bytes& output = connection.output;
  while (connection.written < output.size()) {
    const ssize_t size = send(connection.fd, output.data() + connection.written,
                              output.size() - connection.written, MSG_NOSIGNAL);
    if (size < 0 && would_block()) return;
    if (size <= 0) {
      connection.state = Connection::State::gone;
      break;
    }
    connection.written += static_cast<size_t>(size);
    connection.heard = now_;
  }
  output_bytes_ -= std::exchange(connection.output_bytes, 0);
  if (connection.state == Connection::State::gone) return;
  output.clear();
  if (output.capacity() > kOutputKeptBytes) output.shrink_to_fit();
  connection.written = 0;
  if (connection.close) {
    // What the client still sends is read and thrown away: a reset could overtake the answer.
    if (connection.tls) {
      connection.tls->end();
      const Bytes& last = connection.tls->output();
      static_cast<void>(::send(connection.fd, last.data(), last.size(), MSG_DONTWAIT | MSG_NOSIGNAL));
    }
    shutdown(connection.fd, SHUT_WR);
    connection.state = Connection::State::linger;
    return;
  }
  connection.state = Connection::State::read;
  go_on(connection, {});
}

void HttpServer::linger(Connection& connection) {
  char scratch[kReadBytes];
  const ssize_t size = recv(connection.fd, scratch, sizeof scratch, 0);
  if (size == 0 || (size < 0 && !would_block())) connection.state = Connection::State::gone;
}

void HttpServer::expire(Connection& connection) {
  const Duration quiet = now_ - connection.heard;
  if (connection.tls && connection.state == Connection::State::read && quiet > kRestAfter)
    connection.tls->rest();
  switch (connection.state) {
    case Connection::State::read:
      return expire_request(connection);
    case Connection::State::flush:
      if (quiet <= limits_.unread_max || now_ - last_transmission(connection.fd) <= limits_.unread_max)
        return;
      output_bytes_ -= std::exchange(connection.output_bytes, 0);
      connection.state = Connection::State::gone;
      return;
    case Connection::State::late:
      if (now_ >= connection.late_until) flush(connection);
      return;
    case Connection::State::linger:
      if (quiet > kLinger) connection.state = Connection::State::gone;
      return;
    default:
      return;
  }
}

void HttpServer::expire_request(Connection& connection) {
  const Duration quiet = now_ - connection.heard, age = now_ - connection.begun;
  if (connection.surplus && now_ - connection.opened > limits_.surplus_max) {
    if (count_admitted() >= limits_.connections_max) return busy(connection, kAtLimit);
    connection.surplus = false;
  }
  switch (connection.reader.state()) {
    case http::RequestReader::State::idle:
      if (draining_ || (parting_ && connection.answered) || quiet > limits_.idle_max)
        connection.state = Connection::State::gone;
      return;
    case http::RequestReader::State::head:
      if (age > limits_.head_max)
        refuse(connection, http::failure(408, "timeout", "the request headers did not arrive in time"));
      return;
    default:
      if (quiet > limits_.body_silent_max || age > limits_.body_max)
        refuse(connection,
               http::failure(408, "timeout", "the request body did not arrive in time; nothing happened"));
  }
}

// Sends the error and closes the connection, without reading further requests.
void HttpServer::refuse(Connection& connection, const http::Answer& why, Instant late_until) {
  connection.output = http::answer_bytes(why, {}, true, system_now().wall_ms);
  connection.close = true;
  connection.late_until = late_until;
  answered(connection);
}

void HttpServer::busy(Connection& connection, const char* message) {
  ++refused_;
  refuse(connection, http::failure(503, "busy", message));
  if (const auto held_back = refused_log_.allow(now_))
    log_.write(LogLevel::warn, "client refused node=" + node_ +
                                   " door=http connections=" + std::to_string(connections_.size()) +
                                   " held_back=" + std::to_string(*held_back));
}

}  // namespace atolldb::region
