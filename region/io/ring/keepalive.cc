#include "region/io/ring/keepalive.h"

#include <pthread.h>

#include <chrono>
#include <utility>

#include "crdt/base/ensure.h"
#include "region/io/os/clock.h"

namespace atolldb::region {

Keepalive::Keepalive(std::function<void(BytesView)> send) : send_(std::move(send)) {
  ensure(pthread_getcpuclockid(pthread_self(), &loop_clock_) == 0, "a thread has a processor clock");
  thread_ = std::thread([this] { run(); });
  pthread_setname_np(thread_.native_handle(), "keepalive");
}

Keepalive::~Keepalive() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  stopped_.notify_one();
  thread_.join();
}

void Keepalive::set_heartbeat(Heartbeat heartbeat) {
  const std::lock_guard lock(mutex_);
  heartbeat_ = std::move(heartbeat);
}

Duration Keepalive::loop_time() const {
  timespec time{};
  clock_gettime(loop_clock_, &time);
  return Duration::seconds(time.tv_sec) + Duration::nanos(time.tv_nsec);
}

void Keepalive::run() {
  Duration used = loop_time();
  std::unique_lock lock(mutex_);
  while (!stopped_.wait_for(lock, std::chrono::nanoseconds(kEvery.ns), [this] { return stopping_; })) {
    const Duration before = std::exchange(used, loop_time());
    const Now now = system_now();
    const Duration held = now.monotonic - Instant{turn_ns_.load(std::memory_order_relaxed)};
    if (heartbeat_ && used > before && held >= kEvery && held <= kHeldMax) send_(heartbeat_(now.wall_ms));
  }
}

}  // namespace atolldb::region
