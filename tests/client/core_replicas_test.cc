// Tests when the client sends a read to a follower instead of the coordinator (rule 73).

#include "tests/client/core_world.h"

namespace atolldb::client {
namespace {

// A client that has links to all nodes, and knows that the keys "k" and `far` have different coordinators.
struct ReadingWorld : World {
  ReadingWorld() {
    for (uint16_t node = 1; node <= 3; ++node) {
      submit(get(), {.node = NodeNumber{node}});
      answer(next_sent(), under(kFirst, done()));
    }
    while (topology.placement.place(Key(far)).partition == topology.placement.place(Key("k")).partition)
      far += 'x';
    submit(get(far));
    answer(next_sent(), under(kSecond, done()));
  }
  // Reads "k" while a frame for the coordinator of `far` is waiting.
  Sent read_beside_frame(Request read, bool is_alone) {
    enqueue(get(far));
    submit(std::move(read), {}, is_alone);
    answer(next_sent(), under(kSecond, done()));
    return next_sent();
  }

  Bytes far = "far";
};

}  // namespace

TEST_CASE("client core: a blocking read, it joins the frame for another replica", "[client]") {
  ReadingWorld w;
  w.submit(get(), {}, true);
  CHECK(w.next_sent().node == kFirst.node);
  CHECK(w.read_beside_frame(get(), true).node == kSecond.node);
  Request of_all = get();
  of_all.r = 3;
  CHECK(w.read_beside_frame(of_all, true).node == kFirst.node);
  CHECK(w.read_beside_frame(set(), true).node == kFirst.node);
}

TEST_CASE("client core: a region without barriers, reads go to the coordinator", "[client]") {
  ReadingWorld w;
  w.topology.regions[0].r = GENERATE(1, 3);
  CHECK(w.read_beside_frame(get(), true).node == kFirst.node);
}

TEST_CASE("client core: a read among the writes of its thread, it keeps its place", "[client]") {
  ReadingWorld w;
  CHECK(w.read_beside_frame(get(), false).node == kFirst.node);
  w.submit(set());
  const auto write = w.next_sent();
  CHECK(w.read_beside_frame(get(), true).node == kFirst.node);
  w.answer(write, under(kFirst, done()));
  CHECK(w.read_beside_frame(get(), true).node == kSecond.node);
}

TEST_CASE("client core: a follower has forwarded a read, reads go to the coordinator for a while",
          "[client]") {
  ReadingWorld w;
  Response from_barrier = under(kFirst, done());
  from_barrier.stamp_ms = 0;
  w.answer(w.read_beside_frame(get(), true), from_barrier);
  const auto forwarded = w.read_beside_frame(get(), true);
  CHECK(forwarded.node == kSecond.node);
  w.answer(forwarded, under(kFirst, done()));
  const auto direct = w.read_beside_frame(get(), true);
  CHECK(direct.node == kFirst.node);
  w.answer(direct, under(kFirst, done()));
  w.pass(Duration::millis(100));
  CHECK(w.read_beside_frame(get(), true).node == kSecond.node);
}

}  // namespace atolldb::client
