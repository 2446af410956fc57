#include "region/core/repair/move_pace.h"

#include <algorithm>
#include <catch2/catch.hpp>

namespace atolldb::region {
namespace {

// A model of an event loop that could move 200 MiB a second if it had no clients.
struct PacedLoop {
  static constexpr uint64_t kChunkBytes = 256U << 10;
  static constexpr Duration kTick = Duration::millis(20), kChunkTime{1'250'000};

  // Returns the mean rate in MiB per second.
  double run(int seconds, int64_t clients_percent) {
    uint64_t bytes = 0;
    for (int tick = 0; tick < 50 * seconds; ++tick) {
      pace.observe(sample, limit);
      Duration busy{kTick.ns * clients_percent / 100};
      for (int i = 0; i < chunks_per_tick_max && pace.allows(MovePace::Step::send, sample.now); ++i) {
        pace.spend(MovePace::Step::send, kChunkBytes, sample.now);
        bytes += kChunkBytes;
        busy = busy + kChunkTime;
      }
      sample.now = sample.now + kTick;
      sample.idle = sample.idle + (kTick - std::min(busy, kTick));
    }
    return static_cast<double>(bytes) / (1 << 20) / seconds;
  }

  MovePace pace;
  MovePace::Sample sample;
  uint64_t limit = topology::kNoMoveLimit;
  int chunks_per_tick_max = 16;
};

TEST_CASE("move pace: clients come and go, moves use most of what they leave", "[region]") {
  PacedLoop loop;
  for (const int64_t clients_percent : {0, 40, 20}) {
    loop.run(2, clients_percent);
    const double left = 2.0 * static_cast<double>(67 - clients_percent), rate = loop.run(10, clients_percent);
    CHECK(rate > 0.7 * left);
    CHECK(rate <= left);
  }
}

TEST_CASE("move pace: a busy loop or full memtables, the rate is at its floor after a second", "[region]") {
  PacedLoop loop;
  loop.run(5, 0);
  loop.sample.has_room = GENERATE(false, true);
  const int64_t clients_percent = loop.sample.has_room ? 100 : 0;
  loop.run(1, clients_percent);
  CHECK(loop.run(10, clients_percent) == Approx(5).epsilon(0.02));
  CHECK_FALSE(loop.pace.has_spare_capacity());
}

TEST_CASE("move pace: a slow peer, the unused rate does not grow", "[region]") {
  PacedLoop loop;
  loop.chunks_per_tick_max = 1;
  loop.run(60, 0);
  loop.chunks_per_tick_max = 16;
  CHECK(loop.run(1, 100) < 15);
}

TEST_CASE("move pace: an operator's limit holds on idle and on busy nodes", "[region]") {
  PacedLoop loop;
  const uint64_t megabytes = GENERATE(1U, 5U, 50U);
  loop.limit = megabytes << 20;
  for (const int64_t clients_percent : {0, 100})
    CHECK(loop.run(20, clients_percent) == Approx(megabytes).epsilon(0.02));
}

}  // namespace
}  // namespace atolldb::region
