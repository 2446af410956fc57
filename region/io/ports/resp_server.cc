#include "region/io/ports/resp_server.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <ctime>
#include <utility>

#include "region/io/net/client_socket.h"
#include "region/io/os/clock.h"
#include "region/request/request_commit.h"
#include "region/resp/cluster/sentinel.h"

namespace atolldb::region {
namespace {

constexpr size_t kScratchBytes = 64u << 10;
constexpr int kReadsATurn = 4;  // the most reads of one connection in one iteration of the event loop
constexpr int kEventsATurn = 512, kAcceptedATurn = 64;
constexpr Duration kTick = Duration::seconds(1);

}  // namespace

Result<std::unique_ptr<RespServer>> RespServer::open(const ListenAddresses& addresses, resp::Node&& node,
                                                     uint64_t seed, const RespLimits& limits, EventLog& log) {
  auto listener = Listener::open(addresses, "RESP");
  if (!listener) return listener.error();
  return std::unique_ptr<RespServer>(
      new RespServer(std::move(*listener), std::move(node), seed, limits, log));
}

RespServer::RespServer(Listener&& listener, resp::Node&& node, uint64_t seed, const RespLimits& limits,
                       EventLog& log)
    : listener_(std::move(listener)),
      node_(std::move(node)),
      random_(seed),
      limits_(limits),
      log_{log, node_.name},
      turns_(limits.connection.output_bytes_max),
      input_(node_, limits.input_bytes_all_max, limits.input_bytes_small),
      now_(system_now().monotonic),
      next_tick_(now_ + kTick),
      started_(now_),
      scratch_(std::make_unique_for_overwrite<char[]>(kScratchBytes)) {
  node_.shared_commits = std::make_shared<resp::SharedCommits>();
  node_.figures = [this] { return figures(); };
  node_.clients = [this] { return clients(); };
  node_.end_client = [this](const resp::Session& session) {
    Peer& peer = *peers_.find(Name::unpack(session.endpoint.handle));
    peer.connection.stop();
    took(peer);
  };
  node_.note_refused = [this](const resp::Session& session, BytesView command, const resp::Denial& denial) {
    note_refused(session, command, denial);
  };
  node_.sign_in = [this](const resp::Session& session, BytesView user, BytesView password) {
    return sign_in(session, user, password);
  };
  node_.sockets_by = batch_.at_once() ? "epoll, io_uring" : "epoll";
  watch_listener();
}

void RespServer::watch_listener() {
  // If this fails, tick() tries again.
  accepting_ = try_epoll_ctl(epoll_, EPOLL_CTL_ADD, listener_.fd(), {EPOLLIN, {.u64 = kListener}});
}

void RespServer::unwatch_listener() {
  accepting_ = false;
  try_epoll_ctl(epoll_, EPOLL_CTL_DEL, listener_.fd());
}

void RespServer::accept() {
  if (awaits_health()) return unwatch_listener();
  for (int i = 0; i < kAcceptedATurn; ++i) {
    std::string from;
    const int fd = listener_.accept(from);
    if (fd >= 0) {
      welcome(fd, from, nullptr);
    } else if (errno != EINTR && errno != ECONNABORTED) {
      if (errno == EAGAIN) return;
      // If descriptors have run out, the listener stays readable and the loop would spin. tick() re-adds it.
      return unwatch_listener();
    }
  }
}

// Returns null if the connection was refused.
RespPeer* RespServer::welcome(int fd, const std::string& from, std::unique_ptr<TlsStream> stream) {
  if (draining_ || !make_room()) {
    ++counted_.refused_connections;
    // A stopping node sends no error, because libraries would take it for the reply to their first command.
    const BytesView why = draining_ ? "" : "-ERR max number of clients reached\r\n";
    if (stream && !why.empty()) stream->write(why);
    const BytesView told = stream ? BytesView(stream->output()) : why;
    static_cast<void>(::send(fd, told.data(), told.size(), MSG_DONTWAIT | MSG_NOSIGNAL));
    let_answers_arrive({fd}, Duration{});
    ::close(fd);
    log_.write(log_.refused, now_, "client refused",
               [&] { return " connections=" + std::to_string(peers_.open_count()); });
    return nullptr;
  }
  set_client_socket_options(fd);
  const std::string local = local_address(fd);
  const auto is_at = [&](uint16_t port) { return port != 0 && local.ends_with(":" + std::to_string(port)); };
  resp::Endpoint endpoint{from, local, fd, stream != nullptr, 0, node_.slot_map && is_at(node_.cluster_port)};
  if (is_at(node_.replica_port)) endpoint.role = resp::Role::replica;
  if (is_at(node_.sentinel_port)) endpoint.role = resp::Role::sentinel;
  endpoint.admits_anybody = endpoint.role == resp::Role::sentinel && node_.sentinel_admits_anybody;
  has_had_cluster_clients_ |= endpoint.is_cluster_port;
  Peer& peer = peers_.add(fd, [&](const Name& name) {
    endpoint.handle = name.packed();
    return resp::Connection(++counted_.connections, std::move(endpoint), node_, random_, limits_.connection);
  });
  peer.heard = peer.wrote = now_;
  peer.begun = stream != nullptr;
  peer.tls = std::move(stream);
  if (!watch(peer)) {
    close(peer);
    return nullptr;
  }
  return &peer;
}

// Registers only the events that the connection needs, because epoll is level-triggered and the loop would
// otherwise spin. Returns false if the system's limit of watched sockets is reached.
bool RespServer::watch(Peer& peer) {
  const bool reads = !peer.paused && !peer.has_ended;
  const uint32_t events = (reads ? uint32_t{EPOLLIN} : 0) | (peer.waiting_to_write ? uint32_t{EPOLLOUT} : 0);
  if (events == peer.watched) return true;
  const int how = peer.watched == 0 ? EPOLL_CTL_ADD : events == 0 ? EPOLL_CTL_DEL : EPOLL_CTL_MOD;
  if (!try_epoll_ctl(epoll_, how, peer.fd, {events, {.u64 = peer.name.packed()}})) return false;
  peer.watched = events;
  return true;
}

void RespServer::set_now(Instant now) {
  now_ = now;
  node_.statistics->set_now(now);
}

void RespServer::receive(Instant now) {
  set_now(now);
  std::array<epoll_event, kEventsATurn> events;
  const int count = epoll_wait(epoll_.get(), events.data(), kEventsATurn, 0);
  operations_.clear();
  operated_.clear();
  for (int i = 0; i < count; ++i) {
    const epoll_event& event = events[static_cast<size_t>(i)];
    if (event.data.u64 == kListener) {
      accept();
      continue;
    }
    if (event.data.u64 == kHandshakes) {
      take_agreed();
      continue;
    }
    const Name name = Name::unpack(event.data.u64);
    Peer* peer = peers_.find(name);
    if (peer == nullptr) continue;
    if (peer->waiting_to_write && (event.events & ~uint32_t{EPOLLIN}) != 0) {
      peer->waiting_to_write = false;
      queue(*peer);
    }
    if ((peer->watched & EPOLLIN) != 0 && (event.events & ~uint32_t{EPOLLOUT}) != 0) {
      operations_.push_back(
          {SocketOperation::Kind::receive, peer->fd, peer->first.data(), Peer::kFirstBytes});
      operated_.push_back(name);
    }
  }
  batch_.run(operations_);
  for (size_t i = 0; i < operated_.size(); ++i)
    if (Peer* peer = peers_.find(operated_[i])) take(*peer, operations_[i].result);
}

void RespServer::queue(Peer& peer) {
  if (!std::exchange(peer.queued, true)) to_write_.push_back(peer.name.number);
}

// `result` is the number of bytes in `peer.first`, or minus an errno. If that buffer is full, more is read.
void RespServer::take(Peer& peer, ssize_t result) {
  if (result > 0 && !std::exchange(peer.begun, true) &&
      !begins_plain(peer, BytesView{peer.first.data(), static_cast<size_t>(result)}))
    return;
  if (result > 0 && result < static_cast<ssize_t>(Peer::kFirstBytes)) {
    take(peer, BytesView{peer.first.data(), static_cast<size_t>(result)});
  } else if (result > 0) {
    std::copy(peer.first.begin(), peer.first.end(), scratch_.get());
    size_t size = Peer::kFirstBytes;
    for (int reads = 1;; ++reads, size = 0) {
      result = ::recv(peer.fd, scratch_.get() + size, kScratchBytes - size, MSG_DONTWAIT);
      if (result < 0) result = -errno;
      size += static_cast<size_t>(std::max<ssize_t>(result, 0));
      if (size > 0) take(peer, BytesView{scratch_.get(), size});
      if (size < kScratchBytes || reads == kReadsATurn || !input_.may_read(peer, now_)) break;
    }
  }
  if (result <= 0 && result != -EAGAIN && result != -EINTR) return end_reading(peer, result);
  if (input_.may_read(peer, now_)) return;
  input_.pause(peer);
  if (!watch(peer)) close(peer);
}

void RespServer::take(Peer& peer, BytesView bytes) {
  counted_.input_bytes += bytes.size();
  peer.heard = now_;
  if (peer.tls)
    take_encrypted(peer, bytes);
  else
    peer.connection.receive(bytes, peer.asked);
  took(peer);
}

// After a connection has changed, updates the server's byte and command totals, and its lists of connections
// that have requests, have output, or wait for a rate limit.
void RespServer::took(Peer& peer) {
  if (peer.connection.is_waiting()) peer.connection.end_abandoned_wait(peer.asked);
  turns_.note_requests(peer, now_);
  if (peer.slowed || peer.connection.resumes_at()) note_slowed(peer);
  counted_.commands += peer.connection.commands() - peer.commands;
  peer.commands = peer.connection.commands();
  input_.count(peer, peer.connection.input_bytes());
  const size_t output_bytes = peer.unwritten + peer.connection.output_bytes();
  output_bytes_ += output_bytes - std::exchange(peer.output_bytes, output_bytes);
  node_.room->set_unread(output_bytes_);
  const bool to_write = peer.connection.has_output() || peer.connection.finished();
  if (to_write && !peer.waiting_to_write && !peer.left && !withholds_replies(peer)) queue(peer);
}

void RespServer::reply(const node::ClientId& to, Response&& response) {
  if (to.route.size() != RespTurns::kRouteBytes) return;
  const RespTurns::Route route = RespTurns::decode(to.route);
  Peer* peer = peers_.find(route.name);
  if (peer == nullptr) return;
  if (peer->relayed) peer->relayed->note(response);
  peer->connection.answer(route.slot, route.part, std::move(response), peer->asked);
  took(*peer);
}

void RespServer::flush(Instant now) {
  set_now(now);
  node_.shared_commits->tick(now);
  while (node_.shared_commits->has_woken())
    for (auto& [handle, response] : node_.shared_commits->take_woken())
      if (Peer* peer = peers_.find(Name::unpack(handle))) {
        peer->connection.resume_transaction(std::move(response), peer->asked);
        took(*peer);
      }
  while (node_.tracker->has_woken()) wake_caches();
  if (!node_.monitors.empty()) feed_monitors();
  while (!to_write_.empty()) write();  // Sending frees room, so more commands may run and reply.
  turns_.begin_round(peers_, now_);
  input_.resume(peers_, now_, [this](Peer& peer) {
    if (!watch(peer)) close(peer);
  });
}

// Most connections have a single buffer to send. Those buffers are sent in one batch of socket operations.
void RespServer::write() {
  operations_.clear();
  operated_.clear();
  writing_.clear();
  writing_.swap(to_write_);
  for (const uint32_t number : writing_) {
    Peer* peer = peers_.at(number);
    if (peer == nullptr || !std::exchange(peer->queued, false)) continue;
    if (peer->is_deaf) {
      drop_output(*peer);
      continue;
    }
    if (peer->polled) {
      write_polled(*peer);
      continue;
    }
    for (Bytes& buffer : withholds_replies(*peer) ? std::vector<Bytes>() : peer->connection.take_output()) {
      if (peer->tls) {
        peer->tls->write(buffer);
        buffer = std::exchange(peer->tls->output(), {});
      }
      if (buffer.empty()) continue;  // The TLS stream has failed.
      peer->unwritten += buffer.size();
      peer->writing.push_back(std::move(buffer));
    }
    if (peer->writing.size() != 1) {
      write(*peer);
      continue;
    }
    Bytes& only = peer->writing.front();
    operations_.push_back(
        {SocketOperation::Kind::send, peer->fd, only.data() + peer->written, only.size() - peer->written});
    operated_.push_back(peer->name);
  }
  batch_.run(operations_);
  for (size_t i = 0; i < operated_.size(); ++i) {
    Peer& peer = *peers_.at(operated_[i].number);
    wrote(peer, operations_[i].result);
    go_on(peer, operations_[i].result);
  }
}

void RespServer::write(Peer& peer) {
  ssize_t result = 0;
  while (result >= 0 && !peer.writing.empty()) {
    constexpr size_t kGathered = 64;
    std::array<iovec, kGathered> buffers;
    const size_t count = std::min(kGathered, peer.writing.size());
    for (size_t i = 0; i < count; ++i) buffers[i] = {peer.writing[i].data(), peer.writing[i].size()};
    buffers[0] = {peer.writing[0].data() + peer.written, peer.writing[0].size() - peer.written};
    msghdr message{};
    message.msg_iov = buffers.data();
    message.msg_iovlen = count;
    result = ::sendmsg(peer.fd, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (result < 0) result = -errno;
    wrote(peer, result);
  }
  go_on(peer, result);
}

// `result` is the number of bytes that were sent, or minus an errno.
void RespServer::wrote(Peer& peer, ssize_t result) {
  if (result <= 0) return;
  size_t left = static_cast<size_t>(result), done = 0;
  peer.unwritten -= left;
  counted_.output_bytes += left;
  peer.wrote = now_;
  for (left += peer.written; done < peer.writing.size() && left >= peer.writing[done].size(); ++done)
    left -= peer.writing[done].size();
  peer.written = left;
  peer.writing.erase(peer.writing.begin(), peer.writing.begin() + static_cast<ptrdiff_t>(done));
}

// Updates the connection after a write. `result` is the number of bytes that were sent, or minus an errno.
void RespServer::go_on(Peer& peer, ssize_t result) {
  if (result < 0 && result != -EAGAIN && result != -EINTR) return drop_output(peer);
  peer.connection.set_unwritten(peer.unwritten, output_bytes_ > limits_.output_bytes_all_max, peer.asked);
  peer.waiting_to_write = !peer.writing.empty();
  took(peer);
  if (!watch(peer)) return close(peer);
  if (!peer.waiting_to_write && peer.connection.finished()) leave(peer);
}

void RespServer::tick(Instant now) {
  now_ = now;
  if (!slowed_.empty()) resume_slowed(now);
  if (pipelines_until_) stop_finished_pipelines();
  if (node_.sentinel != nullptr && node_.sentinel->map().has_changed) announce_sentinel_events();
  follow_health(now);
  if (now < next_tick_) return;
  next_tick_ = now + kTick;
  counted_.commands_a_second = counted_.commands - std::exchange(commands_before_, counted_.commands);
  if (!accepting_) watch_listener();
  using Dismissal = resp::Sentinel::Dismissal;
  const Dismissal dismissal = node_.sentinel != nullptr ? node_.sentinel->take_dismissal() : Dismissal::none;
  for (const auto& peer : peers_) {
    if (peer == nullptr) continue;
    if (dismissal != Dismissal::none && peer->is_open() &&
        node_.sentinel->is_dismissed(peer->connection.session(), dismissal))
      peer->connection.stop();
    peer->connection.tick(now, peer->asked);
    // The locks of a large transaction would expire behind the transaction's own requests.
    std::stable_partition(
        peer->asked.begin() + static_cast<ptrdiff_t>(peer->handed), peer->asked.end(),
        [](const resp::Asked& one) { return SettleActionArg::of(one.request) == SettleAction::renew; });
    took(*peer);
    if (peer->is_open())
      look_after(*peer);
    else if (peer->polled)
      look_after_polled(*peer);
  }
}

void RespServer::part(Duration most) {
  const Instant until = system_now().monotonic + most;
  const auto waits = [](const std::unique_ptr<Peer>& peer) { return peer && peer->unwritten > 0; };
  while (std::any_of(peers_.begin(), peers_.end(), waits) && system_now().monotonic < until) {
    for (const auto& peer : peers_)
      if (waits(peer)) queue(*peer);
    flush(system_now().monotonic);
    poll(nullptr, 0, 1);
  }
  std::vector<int> sockets;
  for (const auto& peer : peers_)
    if (peer && peer->is_open()) sockets.push_back(peer->fd);
  let_answers_arrive(std::move(sockets), until - system_now().monotonic);
}

void RespServer::adopt(const topology::Region& region) {
  node_.n = region.n;
  node_.r = region.r;
  node_.w = region.w;
}

}  // namespace atolldb::region
