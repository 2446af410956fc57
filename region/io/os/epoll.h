#pragma once
// Creates epoll sets, and changes which descriptors they watch.

#include <sys/epoll.h>

#include "crdt/base/ensure.h"
#include "region/io/os/descriptor.h"

namespace atolldb::region {

inline Descriptor make_epoll() {
  Descriptor epoll(epoll_create1(EPOLL_CLOEXEC));
  ensure(epoll.valid(), "the system has a descriptor for an epoll set");
  return epoll;
}

// Returns false if the system refuses, for example at its limit of watched descriptors.
inline bool try_epoll_ctl(const Descriptor& epoll, int operation, int fd, epoll_event event = {}) {
  return epoll_ctl(epoll.get(), operation, fd, &event) == 0;
}

inline void ensure_epoll_ctl(const Descriptor& epoll, int operation, int fd, epoll_event event) {
  ensure(try_epoll_ctl(epoll, operation, fd, event), "an epoll set takes a descriptor");
}

}  // namespace atolldb::region
