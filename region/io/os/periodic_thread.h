#pragma once
// Runs a task at intervals on a thread of its own.

#include <pthread.h>

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <thread>
#include <utility>

#include "crdt/base/time.h"

namespace atolldb::region {

// The thread pauses before each call of `task`. Destroying the thread ends a pause at once, but waits for a
// running call, so an owner must declare the thread after all members that the task uses.
template <typename Task>
std::jthread start_periodic_thread(const char* name, Duration pause, Task task) {
  std::jthread thread([pause, task = std::move(task)](const std::stop_token& stop) mutable {
    std::mutex mutex;
    std::unique_lock lock(mutex);
    std::condition_variable_any stopped;
    const auto is_stopped = [&stop] { return stop.stop_requested(); };
    while (!stopped.wait_for(lock, stop, std::chrono::nanoseconds(pause.ns), is_stopped)) task();
  });
  pthread_setname_np(thread.native_handle(), name);
  return thread;
}

}  // namespace atolldb::region
