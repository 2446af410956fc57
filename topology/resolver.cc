#include "topology/resolver.h"

#include <netdb.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <deque>
#include <mutex>
#include <set>
#include <system_error>
#include <thread>
#include <utility>

#include "crdt/base/ensure.h"

namespace atolldb::topology {
namespace {

constexpr size_t kThreadsMax = 8;  // Slow lookups block at most this many threads.

Result<sockaddr_storage> ask_system(const Address& named, int flags) {
  const std::string host = named.host.starts_with('[') && named.host.ends_with(']')
                               ? named.host.substr(1, named.host.size() - 2)
                               : named.host;
  addrinfo hints{}, *found = nullptr;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = flags | AI_NUMERICSERV;
  const int unknown = getaddrinfo(host.c_str(), std::to_string(named.port).c_str(), &hints, &found);
  if (unknown != 0)
    return {Errc::io, "host \"" + named.host + "\" cannot be resolved: " + gai_strerror(unknown)};
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> end(found, freeaddrinfo);
  const addrinfo* chosen = found;
  while (chosen != nullptr && chosen->ai_family != AF_INET) chosen = chosen->ai_next;
  if (chosen == nullptr) chosen = found;
  sockaddr_storage out{};
  std::memcpy(&out, chosen->ai_addr, chosen->ai_addrlen);
  return out;
}

bool is_loopback(const sockaddr_storage& address) {
  if (address.ss_family == AF_INET6) {
    sockaddr_in6 ipv6{};
    std::memcpy(&ipv6, &address, sizeof ipv6);
    return IN6_IS_ADDR_LOOPBACK(&ipv6.sin6_addr);
  }
  sockaddr_in ipv4{};
  std::memcpy(&ipv4, &address, sizeof ipv4);
  return ntohl(ipv4.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
}

std::string host_of(const sockaddr_storage& address) {
  const std::string endpoint = endpoint_of(address);
  const size_t begin = endpoint.rfind('/') + 1;
  return endpoint.substr(begin, endpoint.rfind(':') - begin);
}

}  // namespace

Result<sockaddr_storage> find_address(const Address& named) { return ask_system(named, 0); }

std::string endpoint_of(const sockaddr_storage& address) {
  char host[NI_MAXHOST], port[NI_MAXSERV];
  ensure(getnameinfo(reinterpret_cast<const sockaddr*>(&address), sizeof address, host, sizeof host, port,
                     sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) == 0,
         "an address can be written as numbers");
  const bool ipv6 = address.ss_family == AF_INET6;
  return std::string("tcp://") + (ipv6 ? "[" : "") + host + (ipv6 ? "]:" : ":") + port;
}

struct Resolver::Shared {
  explicit Shared(Lookup&& lookup) : look_up(std::move(lookup)), fd(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
    ensure(fd >= 0, "the system has a descriptor for an event");
  }
  ~Shared() { close(fd); }
  void run();
  void tell(FoundAddress&& one) {
    found.push_back(std::move(one));
    eventfd_write(fd, 1);
  }

  const Lookup look_up;
  const int fd;
  std::mutex mutex;  // guards what follows
  std::deque<std::pair<uint64_t, Address>> wanted;
  std::vector<FoundAddress> found;
  size_t threads = 0;
};

void Resolver::Shared::run() {
  sigset_t all;  // Signals are left to the application's own threads.
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, nullptr);
  std::unique_lock lock(mutex);
  while (!wanted.empty()) {
    const auto [of, named] = std::move(wanted.front());
    wanted.pop_front();
    lock.unlock();
    auto address = look_up(named);
    lock.lock();
    tell({of, std::move(address)});
  }
  --threads;
}

Resolver::Resolver(Lookup look_up) : shared_(std::make_shared<Shared>(std::move(look_up))) {}

Resolver::~Resolver() {
  const std::lock_guard lock(shared_->mutex);
  shared_->wanted.clear();
}

int Resolver::fd() const { return shared_->fd; }

std::optional<sockaddr_storage> Resolver::find(uint64_t of, const Address& named) {
  if (const auto number = ask_system(named, AI_NUMERICHOST)) return *number;
  const std::lock_guard lock(shared_->mutex);
  shared_->wanted.emplace_back(of, named);
  if (shared_->threads == kThreadsMax) return std::nullopt;
  try {
    std::thread([shared = shared_] { shared->run(); }).detach();
    ++shared_->threads;
  } catch (const std::system_error& error) {
    if (shared_->threads > 0) return std::nullopt;  // A running thread will do the lookup.
    shared_->wanted.clear();
    shared_->tell({of, {Errc::io, std::string("no thread to resolve names: ") + error.what()}});
  }
  return std::nullopt;
}

std::vector<FoundAddress> Resolver::take() {
  eventfd_t ignored = 0;
  eventfd_read(shared_->fd, &ignored);
  const std::lock_guard lock(shared_->mutex);
  return std::exchange(shared_->found, {});
}

std::string find_stray_loopback(const Topology& topology, const Node& self, const Resolver::Lookup& look_up) {
  const auto own = look_up(self.peer);
  if (!own || !is_loopback(*own)) return {};
  std::set<std::string> looked_at{self.peer.host};
  const bool strays = std::ranges::any_of(topology.nodes, [&](const Node& node) {
    if (!looked_at.insert(node.peer.host).second) return false;
    const auto other = look_up(node.peer);
    return !other || !is_loopback(*other);  // A name that does not resolve belongs to another machine.
  });
  return strays ? host_of(*own) : std::string();
}

}  // namespace atolldb::topology
