#include "region/io/net/own_address.h"

#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <string>
#include <vector>

#include "region/io/log/log_line.h"
#include "region/io/os/clock.h"
#include "region/io/os/descriptor.h"
#include "topology/resolver.h"

namespace atolldb::region {
namespace {

constexpr int kOwnAddressPauseMs = 500;
constexpr Duration kOwnAddressWarningEvery = Duration::seconds(30);

// Waits until `fd` is readable or the time is over; -1 means no descriptor, and no limit. Returns false if a
// signal has asked the node to stop.
bool wait_unless_stopped(Signals& signals, int fd, int timeout_ms) {
  while (true) {
    std::array<pollfd, 2> watched{{{signals.fd(), POLLIN, 0}, {fd, POLLIN, 0}}};
    const int ready = ::poll(watched.data(), watched.size(), timeout_ms);
    if (const int number = signals.take(); number == SIGTERM || number == SIGINT) return false;
    if (ready == 0 || watched[1].revents != 0) return true;
  }
}

// Any other failure to bind is left to the ports, which report it precisely.
bool belongs_elsewhere(const sockaddr_storage& address) {
  const Descriptor fd(::socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  return fd.valid() && ::bind(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 &&
         errno == EADDRNOTAVAIL;
}

Result<std::string> own_number(const std::string& name, const Result<sockaddr_storage>& found) {
  if (!found) return found.error();
  std::array<char, NI_MAXHOST> number{};
  ensure(::getnameinfo(reinterpret_cast<const sockaddr*>(&*found), sizeof *found, number.data(),
                       number.size(), nullptr, 0, NI_NUMERICHOST) == 0,
         "an address can be written as numbers");
  if (!belongs_elsewhere(*found)) return std::string(number.data());
  return {Errc::io, "host \"" + name + "\" has the address " + number.data() +
                        ", which does not belong to this machine"};
}

}  // namespace

Result<std::optional<Settings::Listen>> await_own_address(Settings::Listen listen, const topology::Node& self,
                                                          topology::WorkingAddresses& working, Duration most,
                                                          Signals& signals, EventLog& log) {
  std::vector<std::vector<std::string>*> unset;
  for (auto* port : {&listen.resp, &listen.http, &listen.client, &listen.peer, &listen.ring})
    if (port->empty()) unset.push_back(port);
  const topology::Address named{self.peer.host, 0};
  const Instant begin = system_now().monotonic;
  Instant next_warning = begin;
  topology::Resolver resolver(topology::find_address, &working);
  while (!unset.empty() && !resolver.find(0, named)) {
    std::vector<topology::FoundAddress> found;
    for (; found.empty(); found = resolver.take())
      if (!wait_unless_stopped(signals, resolver.fd(), -1)) return std::optional<Settings::Listen>();
    const std::string& fault = found.front().fault;
    auto number = own_number(named.host, found.front().address);
    if (!number && !fault.empty()) number = {Errc::io, fault};
    if (number) {
      resolver.note_working(0);
      if (!fault.empty())
        log.write(LogLevel::warn, "this node's name does not resolve node=" + self.name +
                                      " last_working_address=" + *number + log_field("reason", fault));
      for (auto* port : unset) port->push_back(*number);
      break;
    }
    const Instant now = system_now().monotonic;
    if (now - begin >= most)
      return {Errc::io, number.error().message +
                            "; correct the name in the topology file or in DNS, or name addresses of this "
                            "machine under [listen] in the node's settings"};
    if (now >= next_warning) {
      log.write(LogLevel::warn, "waiting for this node's address node=" + self.name +
                                    log_field("reason", number.error().message) + " seconds_left=" +
                                    std::to_string((most - (now - begin)).as_millis() / 1000));
      next_warning = now + kOwnAddressWarningEvery;
    }
    if (!wait_unless_stopped(signals, -1, kOwnAddressPauseMs)) return std::optional<Settings::Listen>();
  }
  return std::optional(std::move(listen));
}

void warn_of_loopback(const Settings::Listen& listen, const topology::Topology& cluster,
                      const topology::Node& self, const topology::WorkingAddresses& working, EventLog& log) {
  if (!listen.peer.empty() && !listen.ring.empty()) return;
  // A lookup would hold up the start while no name server answers.
  const auto look_up = [&working](const topology::Address& named) {
    return topology::find_address({working.find(named.host).value_or(named.host), named.port});
  };
  const std::string here = topology::find_stray_loopback(cluster, self, look_up);
  if (here.empty()) return;
  log.write(LogLevel::warn,
            "other machines cannot reach this node region=" + cluster.region(self.region).name +
                " node=" + self.name +
                log_field("reason", "its address " + self.peer.host + " is " + here +
                                        " on this machine, where only its own programs connect") +
                " remedy=\"correct the name's line in /etc/hosts, or name addresses of this machine under "
                "[listen] in the file of --config; then start the node again\"");
}

}  // namespace atolldb::region
