#pragma once
// The sockets that one port of the node listens on, behind one descriptor: its address may be several.

#include <string>
#include <vector>

#include "crdt/base/result.h"
#include "region/io/config/settings.h"

namespace atolldb::region {

class Listener {
 public:
  // Errc::io: one of them cannot be bound; `what` names the port in that message ("RESP").
  static Result<Listener> open(const ListenAddresses& addresses, std::string_view what);
  Listener() = default;  // listens on nothing
  Listener(Listener&& other) noexcept { *this = std::move(other); }
  Listener& operator=(Listener&& other) noexcept;
  ~Listener();

  // Readable while a client waits to be accepted; -1: it listens on nothing.
  int fd() const { return epoll_; }
  // A connection that never blocks, the caller's, and "HOST:PORT" of its other end; or -1 and errno.
  int accept(std::string& from);

 private:
  int epoll_ = -1;
  std::vector<int> sockets_;
};

}  // namespace atolldb::region
