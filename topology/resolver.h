#pragma once
// Resolves the topology's host names in the background. The system's resolver blocks for many seconds if no
// name server answers, which must delay neither an event loop nor other lookups. ZeroMQ gets only numeric
// addresses, because it would resolve names on the thread that serves all of its connections.
//
// A resolver that has WorkingAddresses falls back on a name's last working address if the lookup fails, or
// takes more than a second. The answer of such a slow lookup serves the next request for that name.

#include <sys/socket.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/result.h"
#include "topology/topology.h"
#include "topology/working_addresses.h"

namespace atolldb::topology {

// Blocks if the host is a name. Prefers IPv4 to IPv6, so that a listener and its clients choose the same
// address. Fails with Errc::io and the system's error message.
Result<sockaddr_storage> find_address(const Address& named);

// Returns a ZeroMQ endpoint such as "tcp://127.0.0.1:7001" or "tcp://[::1]:7001".
std::string endpoint_of(const sockaddr_storage& address);

struct FoundAddress {
  uint64_t of = 0;  // the tag that was passed to find()
  Result<sockaddr_storage> address;
  std::string fault = {};  // If this is not empty, it says why `address` is only the last working address.
};

class Resolver {
 public:
  using Lookup = std::function<Result<sockaddr_storage>(const Address&)>;

  // After this time, the address in a late answer may belong to somebody else.
  static constexpr std::chrono::seconds kLateAnswerLasts{60};

  // `working` may be null, and otherwise must outlive this object.
  explicit Resolver(Lookup look_up = find_address, WorkingAddresses* working = nullptr,
                    std::chrono::seconds late_answer_lasts = kLateAnswerLasts);
  ~Resolver();  // does not wait for lookups that are under way
  Resolver(const Resolver&) = delete;
  Resolver& operator=(const Resolver&) = delete;

  // Returns a numeric host's address at once. For a name, returns nothing; take() yields the result later.
  std::optional<sockaddr_storage> find(uint64_t of, const Address& named);
  // Returns the lookups that have finished since the last call. fd() is readable while there are any, and
  // sometimes without any.
  std::vector<FoundAddress> take();
  // Remembers the address that take() has last returned for this tag, because it has proved to be right.
  void note_working(uint64_t of);
  int fd() const;

 private:
  struct Shared;
  struct Request;
  FoundAddress finish(Request&& request);

  WorkingAddresses* const working_;
  std::map<uint64_t, std::pair<std::string, std::string>> taken_;  // the host and its number, by tag
  std::shared_ptr<Shared> shared_;  // This is shared with the lookup threads, which exit by themselves.
};

// Debian's /etc/hosts gives a machine's own name 127.0.1.1. A node whose address is that name listens where
// no other machine reaches it, while its own machine finds everything in order.
// This returns the loopback address that `self` has here while another node of the topology has none, as far
// as this machine knows, and otherwise an empty string. It blocks as `look_up` does, once or a few times.
std::string find_stray_loopback(const Topology& topology, const Node& self,
                                const Resolver::Lookup& look_up = find_address);

}  // namespace atolldb::topology
