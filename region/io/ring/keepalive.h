#pragma once
// Sends the node's heartbeats to its region while one event holds the event loop, such as a transaction of a
// million members on a busy machine (rule 31 of docs/internals/replication.md).
//
// A heartbeat must not hide a node that has stopped working. The thread therefore sends one only if the
// loop's thread has used processor time since the last look, and only for a limited time. A frozen process,
// a loop that waits for a dead disk, and a loop that never ends all fall silent.

#include <atomic>
#include <ctime>
#include <functional>
#include <mutex>
#include <thread>

#include "crdt/base/bytes.h"
#include "crdt/base/time.h"

namespace atolldb::region {

class Keepalive {
 public:
  using Heartbeat = std::function<Bytes(uint64_t wall_ms)>;
  static constexpr Duration kEvery = Duration::millis(150), kHeldMax = Duration::seconds(60);

  // The event loop's thread constructs the object. `send` is called on another thread.
  explicit Keepalive(std::function<void(BytesView)> send);

  void note_turn(Instant now) { turn_ns_.store(now.ns, std::memory_order_relaxed); }
  void set_heartbeat(Heartbeat heartbeat);

 private:
  void send_if_held();

  const std::function<void(BytesView)> send_;
  clockid_t loop_clock_{};
  Duration used_;                    // The loop had used this much processor time at the last check.
  std::atomic<int64_t> turn_ns_{0};  // when the loop's latest turn began
  std::mutex mutex_;
  Heartbeat heartbeat_;
  std::jthread thread_;
};

}  // namespace atolldb::region
