#pragma once
// One thread wakes another through a nonblocking eventfd. No call here can block or be interrupted.

#include <sys/eventfd.h>

#include "crdt/base/ensure.h"
#include "region/io/os/descriptor.h"

namespace atolldb::region {

class EventFd {
 public:
  EventFd() { ensure(fd_.valid(), "event descriptors can be made"); }

  int get() const { return fd_.get(); }
  // Makes the descriptor readable.
  void signal() const { eventfd_write(get(), 1); }
  // Takes all signals, so that the descriptor is no longer readable.
  void drain() const {
    eventfd_t count = 0;
    eventfd_read(get(), &count);
  }

 private:
  Descriptor fd_{eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
};

}  // namespace atolldb::region
