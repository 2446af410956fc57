#include "region/core/routing/forward_window.h"

#include <catch2/catch.hpp>

using namespace atolldb;
using region::ForwardWindow;

namespace {
constexpr NodeNumber kThere{2}, kElsewhere{3};
constexpr Instant kNow{1'000'000'000};

// Three requests are in flight, with tokens from 1 to 3.
struct Three : ForwardWindow {
  Three() {
    for (uint64_t token = 1; token <= 3; ++token) note_sent(kThere, token);
  }
};
}  // namespace

TEST_CASE("forward window: requests are in flight, none goes elsewhere before all are answered", "[region]") {
  Three window;
  CHECK(window.try_send(kThere, kNow));
  CHECK_FALSE(window.try_send(kElsewhere, kNow));
  CHECK_FALSE(window.try_turn(kNow));
  CHECK_FALSE(window.note_answered(2));
  CHECK_FALSE(window.note_answered(1));
  CHECK(window.note_answered(3));
  CHECK(window.try_send(kElsewhere, kNow));
}

TEST_CASE("forward window: one request is returned, the later ones have to come back before others leave",
          "[region]") {
  Three window;
  CHECK(window.note_returned(2));
  CHECK(window.refused() == 2);
  CHECK_FALSE(window.try_send(kThere, kNow));
  CHECK_FALSE(window.note_answered(2));
  CHECK_FALSE(window.note_returned(3));
  CHECK(window.note_answered(3));  // the first one is carried out where it is
  CHECK(window.try_send(kThere, kNow));
}

TEST_CASE("forward window: an earlier request is returned later, it counts from there", "[region]") {
  Three window;
  window.note_returned(3);
  window.note_returned(1);
  CHECK(window.refused() == 3);
  CHECK_FALSE(window.try_send(kThere, kNow));
  window.note_answered(3);
  window.note_answered(1);
  CHECK_FALSE(window.try_send(kThere, kNow));
  CHECK(window.note_answered(2));
}

TEST_CASE("forward window: the receiver is gone, requests leave again when all are dealt with", "[region]") {
  Three window;
  window.give_up();
  CHECK_FALSE(window.try_send(kThere, kNow));
  window.note_answered(1);
  window.note_answered(2);
  CHECK(window.note_answered(3));
}

TEST_CASE("forward window: requests wait for its answers, it is stuck after a while", "[region]") {
  Three window;
  CHECK_FALSE(window.is_stuck(kNow + Duration::seconds(9)));  // nobody waits
  window.try_turn(kNow);
  window.try_turn(kNow + Duration::millis(900));
  CHECK_FALSE(window.is_stuck(kNow + Duration::millis(999)));
  CHECK(window.is_stuck(kNow + ForwardWindow::kAwaitedMax));
}

TEST_CASE("forward window: some requests were answered out of order, giving up awaits only the others",
          "[region]") {
  Three window;
  for (uint64_t token = 4; token <= 9; ++token) window.note_sent(kThere, token);
  for (const uint64_t token : {5U, 1U, 9U}) window.note_answered(token);
  window.give_up();
  CHECK_FALSE(window.try_send(kThere, kNow));
  for (const uint64_t token : {8U, 2U, 4U, 7U, 3U}) CHECK_FALSE(window.note_answered(token));
  CHECK(window.note_answered(6));
  CHECK(window.try_turn(kNow));
}
