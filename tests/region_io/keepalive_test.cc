#include "region/io/ring/keepalive.h"

#include <catch2/catch.hpp>
#include <chrono>

#include "region/io/os/clock.h"

namespace atolldb::region {

namespace {

// The test's thread stands for the event loop.
struct HeldLoop {
  explicit HeldLoop(Duration held) {
    keepalive.note_turn(system_now().monotonic - held);
    keepalive.set_heartbeat([](uint64_t /*wall_ms*/) { return Bytes("heartbeat"); });
  }
  // Computes until so many heartbeats were sent, or the time has passed.
  void compute(int heartbeats, Duration limit) const {
    for (const Duration end = monotonic_time() + limit; sent < heartbeats && monotonic_time() < end;)
      continue;
  }

  std::atomic<int> sent = 0;
  Keepalive keepalive{[this](BytesView frame) { sent += frame == "heartbeat" ? 1 : 0; }};
};

}  // namespace

TEST_CASE("keepalive: one turn computes for long, heartbeats go on", "[region_io]") {
  HeldLoop loop(Duration{});
  loop.compute(2, Duration::seconds(50));
  CHECK(loop.sent >= 2);
}

TEST_CASE("keepalive: the loop is blocked, the node falls silent", "[region_io]") {
  HeldLoop loop(Duration::seconds(1));
  std::this_thread::sleep_for(std::chrono::nanoseconds((Keepalive::kEvery * 2).ns));
  const int before = loop.sent;
  std::this_thread::sleep_for(std::chrono::nanoseconds((Keepalive::kEvery * 6).ns));
  CHECK(loop.sent - before <= 3);  // This thread has computed a little before and after its sleep.
}

TEST_CASE("keepalive: a turn never ends, the node falls silent", "[region_io]") {
  HeldLoop loop(Keepalive::kHeldMax);
  loop.compute(1, Keepalive::kEvery * 3);
  CHECK(loop.sent == 0);
}

}  // namespace atolldb::region
