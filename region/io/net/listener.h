#pragma once
// Listens on all addresses of one port, and offers a single descriptor for polling them.

#include <string>
#include <vector>

#include "crdt/base/result.h"
#include "region/io/config/settings.h"
#include "region/io/os/descriptor.h"

namespace atolldb::region {

class Listener {
 public:
  // Fails with Errc::io if an address cannot be bound. `what` names the port in that message ("RESP").
  static Result<Listener> open(const ListenAddresses& addresses, std::string_view what);

  // The descriptor is readable while a client waits. It is -1 for a default-constructed listener.
  int fd() const { return epoll_.get(); }
  // Returns a nonblocking socket that the caller owns, or -1 with errno set. `from` becomes "HOST:PORT".
  int accept(std::string& from);

 private:
  Descriptor epoll_;
  std::vector<Descriptor> sockets_;
};

}  // namespace atolldb::region
