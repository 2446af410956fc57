#include "region/io/net/client_socket.h"

#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <memory>

#include "region/io/os/clock.h"
#include "topology/resolver.h"
#include "topology/tcp_progress.h"

namespace atolldb::region {
namespace {

// Holds the TCP keepalive settings. `questions` is the number of probes.
struct Patience {
  int silent_seconds;  // the idle time before the first probe
  int ask_again_seconds;
  int questions;
  // TCP_USER_TIMEOUT overrides the probe count: the kernel drops the connection at the first probe after this
  // much silence. It must span all probes, or a single lost packet could end the connection.
  int unacknowledged_ms() const { return 1000 * (silent_seconds + ask_again_seconds * questions); }
};

constexpr Patience kClients{60, 20, 3}, kRing{1, 1, 3};

void set_options(int fd, const Patience& patience) {
  const auto set = [&](int level, int option, int value) {
    static_cast<void>(setsockopt(fd, level, option, &value, sizeof value));
  };
  set(IPPROTO_TCP, TCP_NODELAY, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, patience.silent_seconds);
  set(IPPROTO_TCP, TCP_KEEPINTVL, patience.ask_again_seconds);
  set(IPPROTO_TCP, TCP_KEEPCNT, patience.questions);
  set(IPPROTO_TCP, TCP_USER_TIMEOUT, patience.unacknowledged_ms());
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
}

constexpr int kLookAgainMs = 2;

bool has_all(int fd) {
  constexpr size_t kAtOnce = 1u << 20;
  for (int i = 0; i < 16 && recv(fd, nullptr, kAtOnce, MSG_TRUNC | MSG_DONTWAIT) > 0; ++i) continue;
  int unacknowledged = 0;
  return ioctl(fd, TIOCOUTQ, &unacknowledged) != 0 || unacknowledged == 0;
}

}  // namespace

void set_client_socket_options(int fd) { set_options(fd, kClients); }
void set_ring_socket_options(int fd) { set_options(fd, kRing); }

Instant last_transmission(int fd) {
  const auto progress = topology::tcp_progress(fd);
  return progress ? system_now().monotonic - progress->since_sent : Instant{INT64_MIN / 2};
}

void let_answers_arrive(std::vector<int> sockets, Duration most) {
  const Instant until = system_now().monotonic + most;
  std::erase_if(sockets, [](int fd) { return shutdown(fd, SHUT_WR) != 0; });
  while (std::erase_if(sockets, has_all), !sockets.empty() && system_now().monotonic < until)
    poll(nullptr, 0, kLookAgainMs);
}

bool is_local(std::string_view peer, std::string_view local) {
  const auto host = [](std::string_view address) { return address.substr(0, address.rfind(':')); };
  return host(peer) == host(local) || peer.starts_with("127.") || peer.starts_with("[::1]");
}

namespace {
std::string address_of(int fd, int (*name)(int, sockaddr*, socklen_t*)) {
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  if (name(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) return "";
  return topology::endpoint_of(address).substr(std::string_view("tcp://").size());
}
}  // namespace

std::string local_address(int fd) { return address_of(fd, getsockname); }
std::string peer_address(int fd) { return address_of(fd, getpeername); }

bool is_this_machine(std::string address) {
  constexpr std::string_view kIpv4 = "::ffff:";  // An IPv6 socket shows IPv4 addresses with this prefix.
  if (address.starts_with(kIpv4)) address.erase(0, kIpv4.size());
  if (address.starts_with("127.") || address == "::1") return true;
  ifaddrs* all = nullptr;
  if (getifaddrs(&all) != 0) return false;
  const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> owner(all, freeifaddrs);
  for (const ifaddrs* one = all; one != nullptr; one = one->ifa_next) {
    if (one->ifa_addr == nullptr) continue;
    char host[NI_MAXHOST] = {};
    const bool ipv6 = one->ifa_addr->sa_family == AF_INET6;
    if (!ipv6 && one->ifa_addr->sa_family != AF_INET) continue;
    const socklen_t size = ipv6 ? sizeof(sockaddr_in6) : sizeof(sockaddr_in);
    if (getnameinfo(one->ifa_addr, size, host, sizeof host, nullptr, 0, NI_NUMERICHOST) == 0 &&
        address == host)
      return true;
  }
  return false;
}

}  // namespace atolldb::region
