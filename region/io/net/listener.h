#pragma once
// The sockets that one port of the node listens on, behind one descriptor: its address may be several.

#include <string>
#include <vector>

#include "crdt/base/result.h"
#include "region/io/config/settings.h"
#include "region/io/os/descriptor.h"

namespace atolldb::region {

class Listener {
 public:
  // Errc::io: one of them cannot be bound; `what` names the port in that message ("RESP").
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
