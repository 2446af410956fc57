#include "region/io/net/listener.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string>
#include <utility>

#include "region/io/net/client_socket.h"
#include "region/io/os/epoll.h"
#include "topology/resolver.h"
#include "wan/io/socket_options.h"

namespace atolldb::region {

namespace {

// Opens a nonblocking listening socket. An error says what is wrong, and how to find
// the process that has the port. `what` names the port in that message, such as "RESP".
Result<Descriptor> listen_at(const topology::Address& address, std::string_view what) {
  const auto at = topology::find_address(address);
  if (!at) return {Errc::io, std::string(what) + " address: " + at.error().message};
  Descriptor fd(socket(at->ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  const int on = 1;
  if (fd.valid() && setsockopt(fd.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
      bind(fd.get(), reinterpret_cast<const sockaddr*>(&*at), sizeof *at) == 0 &&
      listen(fd.get(), kBacklog) == 0)
    return fd;
  return {Errc::io, wan::bind_failure(address, what, errno)};
}

}  // namespace

Result<Listener> Listener::open(const ListenAddresses& addresses, std::string_view what) {
  Listener out;
  out.epoll_ = Descriptor(epoll_create1(EPOLL_CLOEXEC));
  if (!out.epoll_.valid())
    return {Errc::io, "no file descriptor for an epoll set: " + std::string(strerror(errno))};
  for (const topology::Address& address : addresses) {
    auto listening = listen_at(address, what);
    if (!listening) return listening.error();
    ensure_epoll_ctl(out.epoll_, EPOLL_CTL_ADD, listening->get(), {EPOLLIN, {.fd = listening->get()}});
    out.sockets_.push_back(std::move(*listening));
  }
  return out;
}

int Listener::accept(std::string& from) {
  epoll_event event{};
  const int ready = epoll_wait(epoll_.get(), &event, 1, 0);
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
