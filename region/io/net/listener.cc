#include "region/io/net/listener.h"

#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "region/io/net/listen.h"
#include "topology/resolver.h"

namespace atolldb::region {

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
