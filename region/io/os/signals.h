#pragma once
// Delivers signals through a file descriptor, so that the event loop handles them like any other event.

#include "region/io/os/descriptor.h"

namespace atolldb::region {

class Signals {
 public:
  // Blocks the signals in this thread and in all that it starts from now on: construct it before any thread.
  Signals();

  int fd() const { return fd_.get(); }
  // The number of a signal that has arrived; 0: none.
  int take();

 private:
  Descriptor fd_;
};

}  // namespace atolldb::region
