#include "topology/tcp_progress.h"

#include <linux/tcp.h>  // The tcp_info of <netinet/tcp.h> lacks the byte counters.
#include <netinet/in.h>
#include <sys/socket.h>

#include <cstddef>

namespace atolldb::topology {

std::optional<TcpProgress> tcp_progress(int fd) {
  tcp_info info{};
  socklen_t size = sizeof info;
  if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return std::nullopt;
  if (size < offsetof(tcp_info, tcpi_notsent_bytes) + sizeof info.tcpi_notsent_bytes) return std::nullopt;
  return TcpProgress{info.tcpi_bytes_acked,
                     info.tcpi_bytes_received,
                     info.tcpi_notsent_bytes,
                     Duration::millis(info.tcpi_last_data_sent),
                     Duration::millis(info.tcpi_last_data_recv),
                     Duration::micros(info.tcpi_min_rtt)};
}

std::optional<uint16_t> local_port(int fd) {
  sockaddr_in6 address{};  // The port has the same offset in both address families.
  socklen_t size = sizeof address;
  if (getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) return std::nullopt;
  if (address.sin6_family != AF_INET && address.sin6_family != AF_INET6) return std::nullopt;
  return ntohs(address.sin6_port);
}

}  // namespace atolldb::topology
