#include "region/services/slow/tracer.h"

#include <catch2/catch.hpp>

#include "region/services/slow/entry.h"

namespace atolldb::slow {
namespace {

constexpr uint64_t kMark = 77;
constexpr NodeNumber kOrigin{1}, kLeader{2};

Instant at_ms(int64_t ms) { return Instant{} + Duration::millis(1'000 + ms); }

struct TracedNode {
  // Runs an iteration of the event loop that answers nothing.
  void turn(int64_t from, int64_t to, uint64_t log_end, uint64_t synced) {
    tracer.timeline().begin_turn(at_ms(from));
    tracer.note_output(log_end, synced);
    tracer.timeline().end_turn(at_ms(to));
  }
  std::span<const Observer::Message> answer(int64_t ms, NodeNumber via, uint64_t synced) {
    tracer.timeline().begin_turn(at_ms(ms));
    tracer.set_now(at_ms(ms));
    tracer.note_answered(kMark, via, kLeader, trace);
    return tracer.note_output(1, synced);
  }
  std::string explain(int64_t ms, uint64_t synced) {
    answer(ms, {}, synced);
    return describe(tracer.explain_reply(kMark, kLeader, {}));
  }

  Tracer tracer;
  Trace trace{.arrived = at_ms(0), .cause = Cause::log_sync};
};

}  // namespace

TEST_CASE("tracer: a write waits, only the stalls that delay it count", "[slow]") {
  TracedNode node;
  node.turn(0, 1, 1, 0);
  SECTION("the loop works during the sync") {
    node.turn(5, 15, 1, 0);
    node.turn(20, 20, 1, 1);
    CHECK(node.explain(50, 1) == "replica 30.000 ms, log_sync 19.000 ms, queue 1.000 ms");
  }
  SECTION("faults keep the loop from seeing the sync") {
    node.turn(3, 50, 1, 0);
    node.tracer.timeline().note_blocked(at_ms(3), at_ms(50), Cause::page_fault, Duration::millis(40));
    CHECK(node.explain(50, 1) == "page_fault 40.000 ms, queue 8.000 ms, log_sync 2.000 ms");
  }
  SECTION("the disk hangs for longer than the timeline reaches") {
    for (uint64_t end = 2; end < 2 * Timeline::kKept; ++end) node.turn(2, 2, end, 0);
    CHECK(node.explain(50, 0) == "log_sync 49.000 ms, queue 1.000 ms");
  }
}

TEST_CASE("tracer: a forwarded request, its coordinator explains the time", "[slow]") {
  TracedNode origin, leader;
  origin.trace.cause = Cause::replica;
  leader.turn(-20, 0, 0, 0);  // The request may have lain in the socket meanwhile.
  leader.trace.wait_for(Cause::checkpoint, at_ms(0));
  leader.trace.wait_for(Cause::log_sync, at_ms(30));
  leader.turn(30, 30, 1, 0);
  const Bytes message = leader.answer(34, kOrigin, 1).front().second;
  SECTION("the message arrives an iteration before the reply") {
    origin.tracer.handle_message(kLeader, message);
    origin.tracer.end_output();
    CHECK(origin.explain(55, 1) ==
          "checkpoint 30.000 ms, queue 20.000 ms, log_sync 4.000 ms, replica 1.000 ms");
  }
  SECTION("the coordinator's stall had begun before the request was sent") {
    origin.tracer.handle_message(kLeader, message);
    CHECK(origin.explain(39, 1) == "checkpoint 30.000 ms, queue 5.000 ms, log_sync 4.000 ms");
  }
  SECTION("the message is broken") {
    origin.tracer.handle_message(kLeader, message.substr(0, message.size() - 1));
    CHECK(origin.explain(55, 1) == "replica 55.000 ms");
  }
}

}  // namespace atolldb::slow
