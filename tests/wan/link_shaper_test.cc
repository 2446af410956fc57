// The shaper alone, under a clock of the test's own.

#include "wan/io/link_shaper.h"

#include <catch2/catch.hpp>

#include "wan/io/log_limit.h"
#include "wan/io/send_backlog.h"

namespace atolldb::wan {
namespace {

constexpr NodeNumber kPeer{7};

Instant at(int64_t milliseconds) { return Instant{} + Duration::millis(milliseconds); }

bool push(LinkShaper& shaper, Instant now, NodeNumber to, Bytes&& frame, bool urgent = false) {
  const bool ahead = urgent || shaper.overtakes(now, to, frame.size());
  return shaper.hold(now, to, std::move(frame), ahead, FrameKind::node);
}

TEST_CASE("link shaper: no delay and no cap, does not shape", "[wan]") {
  CHECK_FALSE(LinkShaper({}).shapes());
  CHECK(LinkShaper({.delay = Duration::millis(1)}).shapes());
  CHECK(LinkShaper({.bytes_per_second_max = 1}).shapes());
}

TEST_CASE("link shaper: delay, each frame comes out that much later, in order", "[wan]") {
  LinkShaper shaper({.delay = Duration::millis(40)});
  CHECK(shaper.next_due() == Instant::never());
  REQUIRE(push(shaper, at(0), kPeer, "first"));
  REQUIRE(push(shaper, at(10), NodeNumber{8}, "second"));
  CHECK(shaper.next_due() == at(40));
  CHECK_FALSE(shaper.pop(at(39)).has_value());
  const auto first = shaper.pop(at(45));
  REQUIRE(first.has_value());
  CHECK(first->frame == "first");
  CHECK(first->to == kPeer);
  CHECK_FALSE(shaper.pop(at(45)).has_value());
  CHECK(shaper.next_due() == at(50));
  CHECK(shaper.pop(at(50))->to == NodeNumber{8});
}

TEST_CASE("link shaper: cap, bytes leave at that rate and the line is free after a pause", "[wan]") {
  LinkShaper shaper({.delay = Duration::millis(5), .bytes_per_second_max = 1000});
  REQUIRE(push(shaper, at(0), kPeer, Bytes(100, 'x')));  // 100 ms on the line
  REQUIRE(push(shaper, at(0), kPeer, Bytes(50, 'x')));   // 50 ms more
  CHECK(shaper.next_due() == at(105));
  REQUIRE(shaper.pop(at(105)).has_value());
  CHECK(shaper.next_due() == at(155));
  REQUIRE(shaper.pop(at(155)).has_value());
  REQUIRE(push(shaper, at(1000), kPeer, Bytes(10, 'x')));
  CHECK(shaper.next_due() == at(1015));
}

TEST_CASE("link shaper: a large frame holds the line, heartbeats pass it and the cap still holds", "[wan]") {
  LinkShaper shaper({.delay = Duration::millis(5), .bytes_per_second_max = 1000});
  REQUIRE(push(shaper, at(0), kPeer, Bytes(20'000, 'x')));
  for (int64_t ms = 500; ms <= 5000; ms += 500)
    for (const NodeNumber to : {kPeer, NodeNumber{8}}) {
      REQUIRE(push(shaper, at(ms), to, Bytes(50, 'h')));
      CHECK(shaper.backlog(at(ms + 5)) == Duration::millis(ms));
      const auto beat = shaper.pop(at(ms + 5));
      REQUIRE(beat.has_value());
      CHECK(beat->to == to);
    }
  REQUIRE(push(shaper, at(5100), kPeer, Bytes(50, 'h')));   // too soon after the last one
  REQUIRE(push(shaper, at(6000), kPeer, Bytes(950, 'x')));  // too large
  CHECK(shaper.next_due() == at(20'005));
  REQUIRE(shaper.pop(at(20'005)).has_value());
  CHECK(shaper.next_due() == at(21'055));  // behind the 20 heartbeats' share of the line
}

TEST_CASE("link shaper: a cap holds a large frame back, every urgent frame overtakes it", "[wan]") {
  LinkShaper shaper({.delay = Duration::millis(5), .bytes_per_second_max = 1000});
  REQUIRE(push(shaper, at(0), kPeer, Bytes(20'000, 'x')));
  for (const int64_t ms : {10, 20, 30}) {
    REQUIRE(push(shaper, at(ms), kPeer, Bytes(50, 'p'), true));
    CHECK(shaper.pop(at(ms + 5)).value_or(LinkShaper::Held{}).frame.size() == 50);
  }
  CHECK(shaper.backlog(at(1005)) == Duration::seconds(1));
  CHECK(shaper.next_due() == at(20'005));
}

TEST_CASE("send backlog: reports the age of waiting data only while the connection moves", "[wan]") {
  SendBacklog backlog;
  backlog.add(100'000);
  REQUIRE(backlog.is_worth_a_look());
  CHECK_FALSE(backlog.look(at(0), 0).has_value());
  backlog.add(100'000);
  CHECK(backlog.look(at(1000), 50'000) == Duration::seconds(1));
  CHECK_FALSE(backlog.look(at(2000), 50'000).has_value());
  CHECK(backlog.look(at(5000), 150'000) == Duration::seconds(4));
  CHECK_FALSE(backlog.look(at(6000), 200'000).has_value());
  CHECK_FALSE(backlog.is_worth_a_look());
}

TEST_CASE("link shaper: full, the frame is refused and room comes back", "[wan]") {
  LinkShaper shaper({.delay = Duration::millis(1), .bytes_max = 100});
  REQUIRE(push(shaper, at(0), kPeer, Bytes(60, 'x')));
  CHECK_FALSE(push(shaper, at(0), kPeer, Bytes(41, 'x')));
  CHECK(shaper.bytes() == 60);
  REQUIRE(push(shaper, at(0), kPeer, Bytes(40, 'x')));
  REQUIRE(shaper.pop(at(1)).has_value());
  CHECK(shaper.bytes() == 40);
  CHECK(shaper.clear() == 1);
  CHECK(shaper.bytes() == 0);
  CHECK(push(shaper, at(1), kPeer, Bytes(100, 'x')));
}

TEST_CASE("log limit: a burst, one line a period and the rest counted", "[wan]") {
  LogLimit limit(Duration::seconds(1));
  CHECK(limit.allow(at(0)) == uint64_t{0});
  for (int i = 1; i <= 5; ++i) CHECK_FALSE(limit.allow(at(i)).has_value());
  CHECK(limit.allow(at(1000)) == uint64_t{5});
  CHECK(limit.allow(at(2000)) == uint64_t{0});
}

}  // namespace
}  // namespace atolldb::wan
