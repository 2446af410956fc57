// Which round trips make a link slow.

#include "region/core/cluster/round_trips.h"

#include <catch2/catch.hpp>

namespace atolldb::region {
namespace {

struct ProbedLink {
  // Probes every two seconds. The event loop is busy for `busy_ms` of each round trip.
  bool is_slow_after(int probes, int64_t round_trip_ms, int64_t busy_ms = 0) {
    for (int i = 0; i < probes; ++i) {
      answer.asked = now = now + Duration::seconds(2);
      trips.note_question(now, answer.idle);
      trips.note_frame(now, frame_bytes);
      answer.idle = answer.idle + Duration::millis(round_trip_ms - busy_ms);
      trips.note_answer(now + Duration::millis(round_trip_ms), answer);
    }
    return trips.is_slow();
  }

  RoundTrips trips;
  RoundTrips::Answer answer;
  Instant now{0};
  size_t frame_bytes = 100;
};

TEST_CASE("round trips: all are long for eight seconds, the link is slow until one is short", "[region]") {
  ProbedLink link;
  CHECK_FALSE(link.is_slow_after(4, 600));
  CHECK_FALSE(link.is_slow_after(1, 90));
  CHECK_FALSE(link.is_slow_after(4, 600));
  CHECK(link.is_slow_after(1, 600));
  CHECK(link.is_slow_after(5, 600, 600));  // A busy node learns nothing new.
  CHECK_FALSE(link.is_slow_after(1, 90));
}

TEST_CASE("round trips: the node's own work or the distance explains them, the link is not slow",
          "[region]") {
  ProbedLink link;
  CHECK_FALSE(link.is_slow_after(20, 600, 550));
  link.answer.distance = Duration::millis(300);
  CHECK_FALSE(link.is_slow_after(20, 390));
  CHECK(link.is_slow_after(5, 600, 100));
}

TEST_CASE("round trips: data waits on the link, only large values explain the delay", "[region]") {
  ProbedLink small, large, unqueued;
  small.answer.has_backlog = large.answer.has_backlog = true;
  large.frame_bytes = unqueued.frame_bytes = 1 << 20;
  CHECK(small.is_slow_after(5, 600));
  CHECK_FALSE(large.is_slow_after(20, 600));
  CHECK(unqueued.is_slow_after(5, 600));
}

}  // namespace
}  // namespace atolldb::region
