#include "region/io/ports/resp_server.h"

#include <poll.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <cstring>
#include <ctime>
#include <span>
#include <utility>

#include "region/io/log/log_line.h"
#include "region/io/net/client_socket.h"
#include "region/io/os/clock.h"
#include "region/io/ports/resp_peer.h"

namespace atolldb::region {
namespace {

constexpr size_t kScratchBytes = 64u << 10;
constexpr int kReadsATurn = 4;  // of one connection
constexpr int kEventsATurn = 512, kAcceptedATurn = 64;
constexpr size_t kRequestsATurn = 32;  // of one connection
constexpr size_t kAskedKept = 64;      // requests that a connection keeps memory for
constexpr Duration kFavoured = Duration::millis(200), kFavourAgain = Duration::millis(5);
constexpr Duration kTick = Duration::seconds(1);
constexpr uint32_t kNumberMax = (1u << 24) - 1;  // three bytes of a name

// The numbers in a request's name, behind the letter of the port.
struct NameField {
  size_t at, bytes;
};
constexpr NameField kConnectionField{1, 3}, kGenerationField{4, 3}, kSlotField{7, 4}, kPartField{11, 4};
static_assert(std::endian::native == std::endian::little, "a field holds the first bytes of its number");

void put_number(std::span<char> name, NameField field, uint32_t number) {
  std::memcpy(name.data() + field.at, &number, field.bytes);
}

uint32_t take_number(BytesView name, NameField field) {
  uint32_t number = 0;
  std::memcpy(&number, name.data() + field.at, field.bytes);
  return number;
}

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
      epoll_(epoll_create1(EPOLL_CLOEXEC)),
      node_(std::move(node)),
      random_(seed),
      limits_(limits),
      log_(log),
      now_(system_now().monotonic),
      next_tick_(now_ + kTick),
      started_(now_),
      scratch_(std::make_unique_for_overwrite<char[]>(kScratchBytes)) {
  ensure(epoll_ >= 0, "the system has a descriptor for an epoll set");
  node_.figures = [this] { return figures(); };
  node_.clients = [this] { return clients(); };
  node_.wall_us = [] {
    timespec now{};
    clock_gettime(CLOCK_REALTIME, &now);
    return static_cast<uint64_t>(now.tv_sec) * 1'000'000 + static_cast<uint64_t>(now.tv_nsec) / 1'000;
  };
  node_.note_refused = [this](const resp::Session& session, const char* command) {
    note_refused(session, command);
  };
  node_.note_split = [this, limit = wan::LogLimit()](const char* command) mutable {
    if (const auto held_back = limit.allow(now_))
      log_.write(LogLevel::warn, "transaction is not atomic on one key node=" + node_.name +
                                     " door=resp command=" + command +
                                     " held_back=" + std::to_string(*held_back));
  };
  node_.sign_in = [this](const resp::Session& session, BytesView user, BytesView password) {
    return sign_in(session, user, password);
  };
  node_.sockets_by = batch_.at_once() ? "epoll, io_uring" : "epoll";
  watch_listener();
}

RespServer::~RespServer() { ::close(epoll_); }

void RespServer::watch_listener() {
  epoll_event event{};
  event.events = EPOLLIN;
  event.data.u64 = kListener;
  accepting_ = epoll_ctl(epoll_, EPOLL_CTL_ADD, listener_.fd(), &event) == 0;  // or tick() tries again
}

void RespServer::accept() {
  for (int i = 0; i < kAcceptedATurn; ++i) {
    std::string from;
    const int fd = listener_.accept(from);
    if (fd >= 0) {
      welcome(fd, from, nullptr);
    } else if (errno != EINTR && errno != ECONNABORTED) {
      if (errno == EAGAIN) return;
      // No descriptor is left, say, and the listener would be readable all the time: tick() tries again.
      accepting_ = false;
      epoll_ctl(epoll_, EPOLL_CTL_DEL, listener_.fd(), nullptr);
      return;
    }
  }
}

RespServer::Peer* RespServer::welcome(int fd, const std::string& from, std::unique_ptr<TlsStream> stream) {
  if (draining_ || !make_room()) {
    ++refused_;
    const BytesView why =
        draining_ ? "-UNAVAILABLE this node is stopping\r\n" : "-ERR max number of clients reached\r\n";
    if (stream) stream->write(why);
    const BytesView told = stream ? BytesView(stream->output()) : why;
    static_cast<void>(::send(fd, told.data(), told.size(), MSG_DONTWAIT | MSG_NOSIGNAL));
    let_answers_arrive({fd}, Duration{});
    ::close(fd);
    if (const auto held_back = refused_log_.allow(now_))
      log_.write(LogLevel::warn, "client refused node=" + node_.name + " door=resp connections=" +
                                     std::to_string(count_) + " held_back=" + std::to_string(*held_back));
    return nullptr;
  }
  set_client_socket_options(fd);
  if (free_.empty()) {
    free_.push_back(static_cast<uint32_t>(peers_.size()));
    peers_.emplace_back();
  }
  const uint32_t number = free_.back();
  free_.pop_back();
  generation_ = (generation_ + 1) & kNumberMax;
  ++count_;
  const Name name{number, generation_};
  peers_[number] = std::make_unique<Peer>(
      fd, name,
      resp::Connection(++connections_, {from, local_address(fd), fd, stream != nullptr, name.packed()}, node_,
                       random_, limits_.connection));
  Peer& peer = *peers_[number];
  peer.heard = peer.wrote = now_;
  peer.begun = stream != nullptr;
  peer.tls = std::move(stream);
  if (!watch(peer)) {
    close(peer);
    return nullptr;
  }
  return &peer;
}

// The set tells of a socket for as long as there is something: what is not wanted is not watched, or the loop
// would never rest. False: the system watches no more sockets for this user, and nobody would hear of this
// one.
bool RespServer::watch(Peer& peer) {
  const bool reads = !peer.paused && !peer.has_ended;
  const uint32_t events = (reads ? uint32_t{EPOLLIN} : 0) | (peer.waiting_to_write ? uint32_t{EPOLLOUT} : 0);
  if (events == peer.watched) return true;
  epoll_event event{};
  event.events = events;
  event.data.u64 = peer.name.packed();
  const int how = peer.watched == 0 ? EPOLL_CTL_ADD : events == 0 ? EPOLL_CTL_DEL : EPOLL_CTL_MOD;
  if (epoll_ctl(epoll_, how, peer.fd, &event) != 0) return false;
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
  const int count = epoll_wait(epoll_, events.data(), kEventsATurn, 0);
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
    Peer* peer = find(name);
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
    if (Peer* peer = find(operated_[i])) take(*peer, operations_[i].result);
}

void RespServer::queue(Peer& peer) {
  if (!std::exchange(peer.queued, true)) to_write_.push_back(peer.name.number);
}

// What came to the connection's own place, or minus an errno. Where that is full, there may be more.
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
      if (size < kScratchBytes || reads == kReadsATurn || !may_read(peer)) break;
    }
  }
  if (result <= 0 && result != -EAGAIN && result != -EINTR) return end_reading(peer, result);
  if (may_read(peer)) return;
  peer.paused = true;
  paused_.push_back(peer.name);
  if (!watch(peer)) close(peer);
}

void RespServer::take(Peer& peer, BytesView bytes) {
  input_total_ += bytes.size();
  peer.heard = now_;
  if (peer.tls)
    take_encrypted(peer, bytes);
  else
    peer.connection.receive(bytes, peer.asked);
  took(peer);
}

bool RespServer::may_read(const Peer& peer) const {
  if (peer.connection.closing()) return true;  // and throws it away
  if (!peer.connection.takes_input()) return false;
  if (peer.input_bytes <= limits_.input_bytes_small || input_bytes_ <= limits_.input_bytes_all_max / 2)
    return true;
  // The other half of the room is for commands that begin, and so free their input, once their end has come.
  if (is_in_debt(peer)) return false;
  return favoured_ == peer.name ||
         (peer.connection.is_half_sent() && input_bytes_ <= limits_.input_bytes_all_max);
}

// What the connection has made of what it was given.
void RespServer::took(Peer& peer) {
  if (peer.connection.is_waiting()) peer.connection.end_abandoned_wait(peer.asked);
  if (!peer.asked.empty() && !std::exchange(peer.ready, true)) ready_.push_back(peer.name);
  if (peer.slowed || peer.connection.slowed_until()) note_slowed(peer);
  commands_ += peer.connection.commands() - peer.commands;
  peer.commands = peer.connection.commands();
  input_bytes_ += peer.connection.input_bytes() - peer.input_bytes;
  peer.input_bytes = peer.connection.input_bytes();
  const size_t output_bytes = peer.unwritten + peer.connection.output_bytes();
  output_bytes_ += output_bytes - std::exchange(peer.output_bytes, output_bytes);
  node_.room->set_unread(output_bytes_);
  const bool to_write = peer.connection.has_output() || peer.connection.finished();
  if (to_write && !peer.waiting_to_write && !peer.left) queue(peer);
}

bool RespServer::take_request(ClientServer::Accepted& request) {
  for (; passed_ < ready_.size(); ++passed_)
    if (Peer* peer = find(ready_[passed_]); peer != nullptr && hand_over(*peer, request)) return true;
  return false;
}

// Nothing: it has gone.
RespServer::Peer* RespServer::find(const Name& name) const {
  Peer* peer = peers_[name.number].get();
  return peer != nullptr && peer->name.generation == name.generation ? peer : nullptr;
}

bool RespServer::is_full(const Peer& peer) const {
  return peer.unwritten + peer.connection.output_bytes() >= limits_.connection.output_bytes_max;
}

// The next of `asked` that may be handed over, or its end. Where much is answered already, only what the
// first command in work still asks, for which the others wait.
std::vector<resp::Connection::Asked>::iterator RespServer::next_of(Peer& peer) const {
  const auto begin = peer.asked.begin() + static_cast<ptrdiff_t>(peer.handed);
  if (!is_full(peer)) return begin;
  return std::ranges::find(begin, peer.asked.end(), peer.connection.first_slot(),
                           &resp::Connection::Asked::slot);
}

// A part of what was asked: the answers to it may be large, and are seen before more is handed over.
bool RespServer::hand_over(Peer& peer, ClientServer::Accepted& request) {
  if (peer.handed_now == kRequestsATurn) return false;
  const auto next = next_of(peer);
  if (next == peer.asked.end()) return false;
  const auto begin = peer.asked.begin() + static_cast<ptrdiff_t>(peer.handed);
  if (next != begin) std::rotate(begin, next, next + 1);
  std::array<char, kNameBytes> name{kDoor};
  put_number(name, kConnectionField, peer.name.number);
  put_number(name, kGenerationField, peer.name.generation);
  put_number(name, kSlotField, begin->slot);
  put_number(name, kPartField, begin->number);
  request.client.route.assign(name.data(), name.size());
  request.request = std::move(begin->request);
  request.who = begin->who;
  ++peer.handed;
  ++peer.handed_now;
  return true;
}

// Those who have had their turn stand behind the others, if they have more to ask and may.
void RespServer::begin_round() {
  size_t passed = std::exchange(passed_, 0);
  if (passed < ready_.size())  // whose turn ended early
    if (const Peer* peer = find(ready_[passed]); peer != nullptr && peer->handed_now > 0) ++passed;
  for (size_t i = 0; i < passed; ++i) {
    const Name name = ready_[i];
    Peer* peer = find(name);
    if (peer == nullptr) continue;
    peer->handed_now = 0;
    auto& asked = peer->asked;
    if (peer->handed == asked.size()) {
      asked.clear();
      if (asked.capacity() > kAskedKept) asked.shrink_to_fit();
      peer->handed = 0;
    } else if (peer->handed > std::max(kAskedKept, asked.size() / 2)) {
      asked.erase(asked.begin(), asked.begin() + static_cast<ptrdiff_t>(std::exchange(peer->handed, 0)));
    }
    peer->ready = next_of(*peer) != asked.end();  // or an answer or write() makes it ready again
    if (peer->ready) ready_.push_back(name);
  }
  ready_.erase(ready_.begin(), ready_.begin() + static_cast<ptrdiff_t>(passed));
}

void RespServer::reply(const node::ClientId& to, Response&& response) {
  if (to.route.size() != kNameBytes) return;
  const uint32_t number = take_number(to.route, kConnectionField);
  Peer* peer = number < peers_.size() ? find({number, take_number(to.route, kGenerationField)}) : nullptr;
  if (peer == nullptr) return;  // it has gone
  peer->connection.answer(take_number(to.route, kSlotField), take_number(to.route, kPartField),
                          std::move(response), peer->asked);
  took(*peer);
}

void RespServer::flush(Instant now) {
  set_now(now);
  while (!to_write_.empty()) write();  // room for answers lets commands begin
  begin_round();
  if (!paused_.empty()) resume_reading();
}

// What is one piece, as most is, leaves together with that of the others.
void RespServer::write() {
  operations_.clear();
  operated_.clear();
  writing_.clear();
  writing_.swap(to_write_);
  for (const uint32_t number : writing_) {
    Peer* peer = peers_[number].get();
    if (peer == nullptr || !std::exchange(peer->queued, false)) continue;
    if (peer->is_deaf) {
      drop_output(*peer);
      continue;
    }
    for (Bytes& buffer : peer->connection.take_output()) {
      if (peer->tls) buffer = encrypted(*peer, buffer);
      if (buffer.empty()) continue;  // nobody could read it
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
    Peer& peer = *peers_[operated_[i].number];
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

// So many bytes; what is below 0 is none.
void RespServer::wrote(Peer& peer, ssize_t result) {
  if (result <= 0) return;
  size_t left = static_cast<size_t>(result), done = 0;
  peer.unwritten -= left;
  output_total_ += left;
  peer.wrote = now_;
  for (left += peer.written; done < peer.writing.size() && left >= peer.writing[done].size(); ++done)
    left -= peer.writing[done].size();
  peer.written = left;
  peer.writing.erase(peer.writing.begin(), peer.writing.begin() + static_cast<ptrdiff_t>(done));
}

// Behind a write that ended so.
void RespServer::go_on(Peer& peer, ssize_t result) {
  if (result < 0 && result != -EAGAIN && result != -EINTR) return drop_output(peer);
  peer.connection.set_unwritten(peer.unwritten, output_bytes_ > limits_.output_bytes_all_max, peer.asked);
  peer.waiting_to_write = !peer.writing.empty();
  took(peer);
  if (!watch(peer)) return close(peer);
  if (!peer.waiting_to_write && peer.connection.finished()) leave(peer);
}

// While there is too much input, one connection of those that wait for room goes on, or none would ever come
// to its command's end: whoever has most to be read, for a moment.
void RespServer::favour() {
  const auto waits = [&](const Name& name) {
    const Peer* peer = find(name);
    return peer != nullptr && peer->connection.takes_input() &&
           peer->input_bytes > limits_.input_bytes_small && !is_in_debt(*peer);
  };
  if (input_bytes_ <= limits_.input_bytes_all_max) return favoured_.reset();
  if (now_ - favoured_since_ < (favoured_ && waits(*favoured_) ? kFavoured : kFavourAgain)) return;
  favoured_.reset();
  favoured_since_ = now_;
  size_t most = 0;
  for (const Name& name : paused_) {
    const size_t there = waits(name) ? find(name)->readable_bytes() : 0;
    if (there <= most) continue;
    most = there;
    favoured_ = name;
  }
}

void RespServer::resume_reading() {
  favour();
  std::erase_if(paused_, [this](const Name& name) {
    Peer* peer = find(name);
    if (peer == nullptr) return true;
    if (!may_read(*peer)) return false;
    peer->paused = false;
    if (!watch(*peer)) close(*peer);
    return true;
  });
}

void RespServer::tick(Instant now) {
  now_ = now;
  if (!slowed_.empty()) resume_slowed(now);
  if (now < next_tick_) return;
  next_tick_ = now + kTick;
  commands_a_second_ = commands_ - std::exchange(commands_before_, commands_);
  if (!accepting_) watch_listener();
  for (size_t i = 0; i < peers_.size(); ++i) {
    Peer* peer = peers_[i].get();
    if (peer == nullptr) continue;
    peer->connection.tick(now, peer->asked);
    took(*peer);
    if (peer->is_open()) look_after(*peer);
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
