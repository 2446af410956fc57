#pragma once
// Resolves the topology's host names in the background. The system's resolver blocks for many seconds if no
// name server answers, which must delay neither an event loop nor other lookups. ZeroMQ gets only numeric
// addresses, because it would resolve names on the thread that serves all of its connections.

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

// Blocks if the host is a name. Prefers IPv4 to IPv6, so that a listener and its clients choose the same
// address. Fails with Errc::io and the system's error message.
Result<sockaddr_storage> find_address(const Address& named);

// Returns a ZeroMQ endpoint such as "tcp://127.0.0.1:7001" or "tcp://[::1]:7001".
std::string endpoint_of(const sockaddr_storage& address);

struct FoundAddress {
  uint64_t of = 0;  // the tag that was passed to find()
  Result<sockaddr_storage> address;
};

class Resolver {
 public:
  using Lookup = std::function<Result<sockaddr_storage>(const Address&)>;

  explicit Resolver(Lookup look_up = find_address);
  ~Resolver();  // does not wait for lookups that are under way
  Resolver(const Resolver&) = delete;
  Resolver& operator=(const Resolver&) = delete;

  // Returns a numeric host's address at once. For a name, returns nothing; take() yields the result later.
  std::optional<sockaddr_storage> find(uint64_t of, const Address& named);
  // Returns the lookups that have finished since the last call. fd() is readable while there are any.
  std::vector<FoundAddress> take();
  int fd() const;

 private:
  struct Shared;
  std::shared_ptr<Shared> shared_;  // This is shared with the lookup threads, which exit by themselves.
};

// Debian's /etc/hosts gives a machine's own name 127.0.1.1. A node whose address is that name listens where
// no other machine reaches it, while its own machine finds everything in order.
// This returns the loopback address that `self` has here while another node of the topology has none, as far
// as this machine knows, and otherwise an empty string. It blocks as `look_up` does, once or a few times.
std::string find_stray_loopback(const Topology& topology, const Node& self,
                                const Resolver::Lookup& look_up = find_address);

}  // namespace atolldb::topology
