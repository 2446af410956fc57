#include "region/io/net/listener.h"

#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string>
#include <utility>

#include "region/io/net/client_socket.h"
#include "topology/resolver.h"
#include "wan/io/zmq_socket.h"

namespace atolldb::region {

namespace {

// Opens a nonblocking listening socket, which the caller owns. An error says what is wrong, and how to find
// the process that has the port. `what` names the port in that message, such as "RESP".
Result<int> listen_at(const topology::Address& address, std::string_view what) {
  const auto at = topology::find_address(address);
  if (!at) return {Errc::io, std::string(what) + " address: " + at.error().message};
  const int fd = socket(at->ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  const int on = 1;
  if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
      bind(fd, reinterpret_cast<const sockaddr*>(&*at), sizeof *at) == 0 && listen(fd, kBacklog) == 0)
    return fd;
  const int error = errno;
  if (fd >= 0) close(fd);
  return {Errc::io, wan::bind_failure(address, what, error)};
}

}  // namespace

Result<Listener> Listener::open(const ListenAddresses& addresses, std::string_view what) {
  Listener out;
  out.epoll_ = epoll_create1(EPOLL_CLOEXEC);
  if (out.epoll_ < 0)
    return {Errc::io, "no file descriptor for an epoll set: " + std::string(strerror(errno))};
  for (const topology::Address& address : addresses) {
    const auto listening = listen_at(address, what);
    if (!listening) return listening.error();
    out.sockets_.push_back(*listening);
    epoll_event event{};
    event.events = EPOLLIN;
    event.data.fd = *listening;
    ensure(epoll_ctl(out.epoll_, EPOLL_CTL_ADD, *listening, &event) == 0, "an epoll set takes a descriptor");
  }
  return out;
}

Listener& Listener::operator=(Listener&& other) noexcept {
  std::swap(epoll_, other.epoll_);
  std::swap(sockets_, other.sockets_);
  return *this;
}

Listener::~Listener() {
  for (const int socket : sockets_) ::close(socket);
  if (epoll_ >= 0) ::close(epoll_);
}

int Listener::accept(std::string& from) {
  epoll_event event{};
  const int ready = epoll_wait(epoll_, &event, 1, 0);
  if (ready <= 0) {
    if (ready == 0) errno = EAGAIN;
    return -1;
  }
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  const int fd =
      accept4(event.data.fd, reinterpret_cast<sockaddr*>(&address), &size, SOCK_CLOEXEC | SOCK_NONBLOCK);
  if (fd >= 0) from = topology::endpoint_of(address).substr(std::string_view("tcp://").size());
  return fd;
}

}  // namespace atolldb::region
