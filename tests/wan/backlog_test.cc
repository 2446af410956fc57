#include "wan/core/backlog.h"

#include <catch2/catch.hpp>
#include <string>
#include <vector>

using namespace atolldb;
using wan::Backlog;

namespace {

const Backlog::Stream kA{PartitionId{1}, RegionId{1}}, kB{PartitionId{2}, RegionId{1}};

const Actor kActor{NodeNumber{1}, 1, 1};

// A letter and the counter; those with a minus only remove.
bool add(Backlog& backlog, const Backlog::Stream& stream, BytesView delta) {
  return backlog.add(stream,
                     {{kActor, static_cast<uint64_t>(delta[1] - '0')}, Bytes(delta), delta.ends_with('-')});
}

// What enters, while `verdict` of a delta lets it.
template <typename Verdict>
std::vector<std::string> drained(Backlog& backlog, size_t refusals, const Verdict& verdict) {
  std::vector<std::string> out;
  backlog.drain(refusals, [&](const Backlog::Stream&, const Backlog::Delta& waiting) {
    const BytesView delta = waiting.bytes;
    const Backlog::Entered entered = verdict(delta);
    if (entered == Backlog::Entered::yes) out.emplace_back(delta);
    return entered;
  });
  return out;
}

}  // namespace

TEST_CASE("backlog: large deltas pass a first delta with prerequisites, even if there is no room (rule 117)",
          "[wan]") {
  Backlog backlog;
  REQUIRE(backlog.add(kA, {.dot = {kActor, 1}, .bytes = "a1", .has_prerequisites = true}));
  REQUIRE(add(backlog, kB, "b1"));
  REQUIRE(add(backlog, kA, "a2" + Bytes(Backlog::kSmallBytesMax, ' ')));
  CHECK_FALSE(backlog.must_be_passed(kA));
  REQUIRE(add(backlog, kB, "b2" + Bytes(Backlog::kBytesMax, ' ')));
  CHECK(backlog.must_be_passed(kA));
  CHECK_FALSE(backlog.must_be_passed(kB));

  std::vector<std::string> offered;
  backlog.drain_small(SIZE_MAX, [&](const Backlog::Stream&, const Backlog::Delta& delta) {
    offered.push_back(delta.bytes.substr(0, 2));
    return false;
  });
  CHECK(offered == std::vector<std::string>{"a1", "a2", "b1"});
}

TEST_CASE("backlog: one stream may not enter now, the others do, and it keeps its order", "[wan]") {
  Backlog backlog;
  for (const char* delta : {"a1", "a2"}) REQUIRE(add(backlog, kA, delta));
  for (const char* delta : {"b1", "b2"}) REQUIRE(add(backlog, kB, delta));
  const auto no_a = [](BytesView delta) {
    return delta[0] == 'a' ? Backlog::Entered::not_now : Backlog::Entered::yes;
  };
  CHECK(drained(backlog, 1, no_a).empty());  // one refusal is all that was wanted
  CHECK(drained(backlog, 2, no_a) == std::vector<std::string>{"b1", "b2"});
  CHECK(backlog.holds(kA));
  CHECK_FALSE(backlog.holds(kB));
  const auto all = [](BytesView) { return Backlog::Entered::yes; };
  CHECK(drained(backlog, 1, all) == std::vector<std::string>{"a1", "a2"});
  CHECK(backlog.empty());
}

TEST_CASE("backlog: there is room for one delta at a time, the streams take turns", "[wan]") {
  Backlog backlog;
  for (const char* delta : {"a1", "a2", "b1", "b2"}) REQUIRE(add(backlog, delta[0] == 'a' ? kA : kB, delta));
  for (const char* next : {"a1", "b1", "a2", "b2"}) {
    int room = 1;
    const auto fits = [&](BytesView) {
      return room-- > 0 ? Backlog::Entered::yes : Backlog::Entered::not_now;
    };
    CHECK(drained(backlog, SIZE_MAX, fits) == std::vector<std::string>{next});
  }
}

TEST_CASE("backlog: a delta comes before one that it lacks, it alone goes", "[wan]") {
  Backlog backlog;
  for (const char* delta : {"a1", "a2", "a3"}) REQUIRE(add(backlog, kA, delta));
  const auto not_a2 = [](BytesView delta) {
    return delta == "a2" ? Backlog::Entered::behind : Backlog::Entered::yes;
  };
  CHECK(drained(backlog, 1, not_a2) == std::vector<std::string>{"a1", "a3"});
  CHECK(backlog.empty());
}

TEST_CASE("backlog: a delta may never enter, those behind it go with it and those of others stay", "[wan]") {
  Backlog backlog;
  for (const char* delta : {"a1", "a2", "a3"}) REQUIRE(add(backlog, kA, delta));
  REQUIRE(add(backlog, kB, "b1"));
  const auto not_a2 = [](BytesView delta) {
    return delta == "a2" ? Backlog::Entered::never : Backlog::Entered::yes;
  };
  CHECK(drained(backlog, 1, not_a2) == std::vector<std::string>{"a1", "b1"});
  CHECK(backlog.empty());
}

TEST_CASE("backlog: it is full, takes nothing until something has entered", "[wan]") {
  Backlog backlog;
  const Bytes large(Backlog::kBytesMax, 'x');
  REQUIRE(backlog.add(kA, {{kActor, 1}, large}));
  CHECK_FALSE(backlog.takes_more());
  CHECK_FALSE(add(backlog, kB, "b1"));
  CHECK_FALSE(backlog.holds(kB));
  drained(backlog, 1, [](BytesView) { return Backlog::Entered::yes; });
  CHECK(backlog.takes_more());
  CHECK(add(backlog, kB, "b1"));
}

TEST_CASE("backlog: a sender begins again, what waits or has entered since does not wait twice", "[wan]") {
  Backlog backlog;
  for (const char* delta : {"a1", "a2", "a3"}) REQUIRE(add(backlog, kA, delta));
  const auto only_a1 = [](BytesView delta) {
    return delta == "a1" ? Backlog::Entered::yes : Backlog::Entered::not_now;
  };
  CHECK(drained(backlog, 1, only_a1) == std::vector<std::string>{"a1"});
  for (const char* delta : {"a1", "a2", "a3", "a4"}) CHECK(add(backlog, kA, delta));
  const auto all = [](BytesView) { return Backlog::Entered::yes; };
  CHECK(drained(backlog, 1, all) == std::vector<std::string>{"a2", "a3", "a4"});
}

TEST_CASE("backlog: the disk is full, what only removes enters out of turn, a few at a time", "[wan]") {
  Backlog backlog;
  for (const char* delta : {"a1", "a2-", "a3", "a4-", "a5-"}) REQUIRE(add(backlog, kA, delta));
  std::vector<std::string> removes;
  backlog.drain_removes(2, [&](const Backlog::Stream&, const Backlog::Delta& waiting) {
    const BytesView delta = waiting.bytes;
    removes.emplace_back(delta);
    return true;
  });
  CHECK(removes == std::vector<std::string>{"a2-", "a4-"});
  const auto all = [](BytesView) { return Backlog::Entered::yes; };
  CHECK(drained(backlog, 1, all) == std::vector<std::string>{"a1", "a3", "a5-"});
}

TEST_CASE("backlog: many removes may not enter either, those behind them get their turn", "[wan]") {
  Backlog backlog;
  const uint64_t last = 2 * Backlog::kRefusedMax + 1;
  for (uint64_t c = 1; c <= last; ++c) REQUIRE(backlog.add(kA, {{kActor, c}, std::to_string(c), true}));
  int entered = 0;
  for (int tick = 0; tick < 3; ++tick)
    backlog.drain_removes(1, [&](const Backlog::Stream&, const Backlog::Delta& waiting) {
      const BytesView delta = waiting.bytes;
      const bool enters = delta == std::to_string(last);
      entered += enters ? 1 : 0;
      return enters;
    });
  CHECK(entered == 1);
}
