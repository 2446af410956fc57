#include "region/io/net/handshakes.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <ctime>
#include <utility>

#include "crdt/base/ensure.h"
#include "region/io/log/log_line.h"
#include "region/io/os/clock.h"

namespace atolldb::region {
namespace {

constexpr size_t kToEndMax = 64;  // the most connections by which a port may exceed its limit for a moment
constexpr Duration kHandshakeMax = Duration::seconds(10);
constexpr int kExpireEveryMs = 500;
constexpr int kNice = 10;  // Established connections get the processor before handshakes.

std::string why_handshake_failed() {
  if (ERR_GET_REASON(ERR_peek_last_error()) != SSL_R_UNSUPPORTED_PROTOCOL) return tls_problem();
  return "the client offers only older versions of TLS than this node accepts; TLS 1.2 is accepted with "
         "min_version = \"1.2\" under [tls] in the node's settings";
}

}  // namespace

Handshakes::Handshakes(TlsFiles& files, TlsDoor door, std::string node, EventLog& log)
    : files_(files), door_(door), node_(std::move(node)), log_(log) {
  thread_ = std::thread([this] { run(); });
}

Handshakes::~Handshakes() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_fd_.signal();
  thread_.join();
  for (const Arrived& one : arrived_) ::close(one.fd);
  for (const Agreed& one : agreed_) ::close(one.fd);
  for (const auto& one : under_way_) ::close(one->fd);
}

void Handshakes::begin(int fd, std::string from, BytesView first) {
  {
    const std::lock_guard lock(mutex_);
    ++count_;
    arrived_.push_back({fd, std::move(from), Bytes(first)});
  }
  wake_fd_.signal();
}

bool Handshakes::end_oldest() {
  if (to_end_ >= std::min(count(), kToEndMax)) return false;
  ++to_end_;
  wake_fd_.signal();
  return true;
}

void Handshakes::ask_for_certificates(bool ask) {
  const std::lock_guard lock(mutex_);
  asks_ = ask;
}

std::vector<Handshakes::Agreed> Handshakes::take() {
  agreed_fd_.drain();
  const std::lock_guard lock(mutex_);
  count_ -= agreed_.size();
  return std::exchange(agreed_, {});
}

void Handshakes::run() {
  pthread_setname_np(pthread_self(), "handshakes");
  ::setpriority(PRIO_PROCESS, 0, kNice);  // On Linux, this affects only the calling thread.
  while (true) {
    {
      const std::lock_guard lock(mutex_);
      if (stopping_) return;
    }
    std::vector<pollfd> fds{{wake_fd_.get(), POLLIN, 0}};
    for (const auto& one : under_way_) fds.push_back({one->fd, POLLIN, 0});
    poll(fds.data(), fds.size(), under_way_.empty() ? -1 : kExpireEveryMs);
    now_ = system_now().monotonic;
    for (size_t i = 1; i < fds.size(); ++i)
      if (fds[i].revents != 0) hear(*under_way_[i - 1]);
    if (fds[0].revents != 0) take_arrived();
    expire();
  }
}

void Handshakes::take_arrived() {
  wake_fd_.drain();
  std::deque<Arrived> arrived;
  bool asks = false;
  {
    const std::lock_guard lock(mutex_);
    arrived.swap(arrived_);
    asks = asks_;
  }
  for (Arrived& one : arrived) {
    const std::shared_ptr<ssl_ctx_st> context = files_.context(door_);
    under_way_.push_back(std::make_unique<One>(
        One{one.fd, std::move(one.from), std::make_unique<TlsStream>(context.get(), TlsStream::Part::listens),
            system_now().monotonic}));  // Time spent in this thread's queue does not count for the timeout.
    One& begun = *under_way_.back();
    if (asks) SSL_set_verify(begun.stream->session(), SSL_VERIFY_PEER, nullptr);
    go_on(begun, one.first);
  }
}

void Handshakes::hear(One& one) {
  std::array<char, 16u << 10> bytes;
  const ssize_t size = ::recv(one.fd, bytes.data(), bytes.size(), MSG_DONTWAIT);
  if (size < 0 && (errno == EAGAIN || errno == EINTR)) return;
  if (size <= 0) return end(one, "the client went");
  go_on(one, {bytes.data(), static_cast<size_t>(size)});
}

void Handshakes::go_on(One& one, BytesView arrived) {
  one.stream->receive(arrived);
  const bool agreed = one.stream->shake();
  const std::string problem = one.stream->has_failed() ? why_handshake_failed() : "";
  const bool written = write(one);
  if (one.stream->has_failed()) return end(one, problem);
  if (!written) return end(one, "it takes no answers");
  if (!agreed) return;
  // The client's last handshake message gets no reply, and its first request may wait for the TCP ACK.
  const int on = 1;
  ::setsockopt(one.fd, IPPROTO_TCP, TCP_QUICKACK, &on, sizeof on);
  Agreed done{one.fd, std::move(one.from), nullptr, client_certificate(one.stream->session()),
              one.stream->read_all()};
  one.fd = -1;
  note_expired(done);
  done.stream = std::move(one.stream);
  {
    const std::lock_guard lock(mutex_);
    agreed_.push_back(std::move(done));
  }
  agreed_fd_.signal();
}

// A handshake's replies are a few kilobytes, which fit into a new socket's buffer, so one send() suffices.
bool Handshakes::write(One& one) {
  Bytes& output = one.stream->output();
  const ssize_t size = ::send(one.fd, output.data(), output.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  const bool all = output.empty() || size == static_cast<ssize_t>(output.size());
  output.clear();
  return all;
}

void Handshakes::end(One& one, const std::string& why) {
  if (one.fd < 0) return;
  ::shutdown(one.fd, SHUT_WR);  // The end of the stream follows any TLS alert that was sent.
  ::close(std::exchange(one.fd, -1));
  --count_;
  if (const auto held_back = failed_log_.allow(now_))
    log_.write(LogLevel::info, "no encrypted connection came about node=" + node_ + " door=" +
                                   (door_ == TlsDoor::resp ? "resp" : "http") + " client=" + one.from +
                                   log_field("reason", why) + " held_back=" + std::to_string(*held_back));
}

void Handshakes::note_expired(const Agreed& agreed) {
  if (!agreed.certificate.has_expired(std::time(nullptr))) return;
  if (const auto held_back = expired_log_.allow(now_))
    log_.write(LogLevel::info, "a client's certificate has expired and is ignored node=" + node_ +
                                   " client=" + agreed.from + " held_back=" + std::to_string(*held_back));
}

void Handshakes::expire() {
  const size_t asked = to_end_;
  size_t left = asked;
  for (auto one = under_way_.begin(); one != under_way_.end() && left > 0; ++one)
    if ((*one)->fd >= 0)
      end(**one, "the port is at its limit of connections, and this handshake was the oldest"), --left;
  to_end_ -= asked;
  for (const auto& one : under_way_)
    if (one->fd >= 0 && now_ - one->begun > kHandshakeMax) end(*one, "it took more than 10 s");
  std::erase_if(under_way_, [](const auto& one) { return one->fd < 0; });
}

}  // namespace atolldb::region
