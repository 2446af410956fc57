#pragma once
// Finds the numeric addresses of the topology's hosts. The system's resolver blocks, for many seconds where
// no name server answers: whoever owns a loop asks here, and neither the loop nor another name waits. ZeroMQ
// is given numbers only, for it would resolve names on the thread that serves all of its connections.

#include <sys/socket.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/result.h"
#include "topology/topology.h"

namespace atolldb::topology {

// Blocks where the host is a name. IPv4 where it has such an address, else IPv6: who listens at a name and
// who connects to it choose the same. Errc::io says what the system said.
Result<sockaddr_storage> find_address(const Address& named);

// "tcp://127.0.0.1:7001", "tcp://[::1]:7001": as ZeroMQ takes it.
std::string endpoint_of(const sockaddr_storage& address);

struct FoundAddress {
  uint64_t of = 0;  // as find() was told
  Result<sockaddr_storage> address;
};

class Resolver {
 public:
  using Lookup = std::function<Result<sockaddr_storage>(const Address&)>;

  explicit Resolver(Lookup look_up = find_address);
  ~Resolver();  // does not wait for lookups that are under way
  Resolver(const Resolver&) = delete;
  Resolver& operator=(const Resolver&) = delete;

  // The address, where the host is a number. Nothing: it is a name, and take() will tell.
  std::optional<sockaddr_storage> find(uint64_t of, const Address& named);
  // What was found since the last time; fd() is readable when there is something.
  std::vector<FoundAddress> take();
  int fd() const;

 private:
  struct Shared;
  std::shared_ptr<Shared> shared_;  // with the threads, which end by themselves
};

// Debian's /etc/hosts gives a machine's own name 127.0.1.1. A node whose address is that name listens where
// no other machine reaches it, while its own machine finds everything in order.
// This returns the loopback address that `self` has here while another node of the topology has none, as far
// as this machine knows, and otherwise an empty string. It blocks as `look_up` does, once or a few times.
std::string find_stray_loopback(const Topology& topology, const Node& self,
                                const Resolver::Lookup& look_up = find_address);

}  // namespace atolldb::topology
