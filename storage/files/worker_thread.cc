#include "storage/files/worker_thread.h"

#include <pthread.h>

#include <chrono>
#include <cstdint>

#include "storage/files/thread_priority.h"

namespace atolldb::storage {
namespace {

using Clock = std::chrono::steady_clock;

constexpr Duration kLong = Duration::millis(2);
constexpr int64_t kLongTimes = 10;

Instant now() {
  return {std::chrono::duration_cast<std::chrono::nanoseconds>(Clock::now().time_since_epoch()).count()};
}

}  // namespace

void WorkerThread::start() {
  thread_ = std::thread([this] { run(); });
  ::pthread_setname_np(thread_.native_handle(), name_);
}

void WorkerThread::join() {
  if (!thread_.joinable()) return;
  wake();
  thread_.join();
}

void WorkerThread::wake() {
  if (woken_.exchange(true)) return;
  // Behind this it sees `woken_`, or waits. The one that is woken shall not have to wait for the lock.
  { const std::lock_guard lock(mutex_); }
  changed_.notify_one();
}

bool WorkerThread::is_quick() const { return now().ns >= slow_until_ns_.load(std::memory_order_relaxed); }

void WorkerThread::run_here() {
  if (const std::unique_lock lock(working_, std::chrono::nanoseconds(kLong.ns)); lock) {
    work();
    if (!worker_.ended() && worker_.wake_at() == Instant::never()) return;
  }
  wake();
}

void WorkerThread::work() {
  while (!worker_.ended()) {
    const Instant began = now();
    if (!worker_.begin(began)) return;
    worker_.complete(now());
    const Instant end = now();
    if (end - began > kLong)
      slow_until_ns_.store(end.ns + kLongTimes * (end - began).ns, std::memory_order_relaxed);
  }
}

void WorkerThread::run() {
  if (prompt_) run_promptly();
  for (;;) {
    woken_ = false;  // what changes from here on is looked for again
    Instant at;
    {
      const std::lock_guard lock(working_);
      work();
      if (worker_.ended()) return;
      at = worker_.wake_at();
    }
    std::unique_lock lock(mutex_);
    const auto woken = [this] { return woken_.load(); };
    if (at == Instant::never())
      changed_.wait(lock, woken);
    else
      changed_.wait_until(lock, Clock::time_point(std::chrono::nanoseconds(at.ns)), woken);
  }
}

}  // namespace atolldb::storage
