#pragma once
// One thread wakes another through a nonblocking eventfd. No call here can block or be interrupted.

#include <sys/eventfd.h>

namespace atolldb::region {

// Makes the descriptor readable.
inline void signal_fd(int fd) { eventfd_write(fd, 1); }

// Takes all signals, so that the descriptor is no longer readable.
inline void drain_fd(int fd) {
  eventfd_t count = 0;
  eventfd_read(fd, &count);
}

}  // namespace atolldb::region
