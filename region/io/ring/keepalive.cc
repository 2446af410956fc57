#include "region/io/ring/keepalive.h"

#include <pthread.h>

#include <utility>

#include "crdt/base/ensure.h"
#include "region/io/os/clock.h"
#include "region/io/os/periodic_thread.h"

namespace atolldb::region {

Keepalive::Keepalive(std::function<void(BytesView)> send) : send_(std::move(send)) {
  ensure(pthread_getcpuclockid(pthread_self(), &loop_clock_) == 0, "a thread has a processor clock");
  used_ = read_clock(loop_clock_);
  thread_ = start_periodic_thread("keepalive", kEvery, [this] { send_if_held(); });
}

void Keepalive::set_heartbeat(Heartbeat heartbeat) {
  const std::lock_guard lock(mutex_);
  heartbeat_ = std::move(heartbeat);
}

void Keepalive::send_if_held() {
  const std::lock_guard lock(mutex_);
  const Duration before = std::exchange(used_, read_clock(loop_clock_));
  const Now now = system_now();
  const Duration held = now.monotonic - Instant{turn_ns_.load(std::memory_order_relaxed)};
  if (heartbeat_ && used_ > before && held >= kEvery && held <= kHeldMax) send_(heartbeat_(now.wall_ms));
}

}  // namespace atolldb::region
