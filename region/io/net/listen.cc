#include "region/io/net/listen.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include "region/io/net/client_socket.h"
#include "topology/resolver.h"
#include "wan/io/zmq_socket.h"

namespace atolldb::region {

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

}  // namespace atolldb::region
