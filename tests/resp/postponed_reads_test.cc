// Replies for which there is no room: the connection repeats their reads, and keeps the order of each key.

#include "region/resp/connection/postponed_reads.h"

#include <catch2/catch.hpp>

#include "region/request/refusals.h"
#include "tests/resp/fixture.h"

namespace atolldb::resp {
namespace {

constexpr size_t kLargeReplyBytes = 100'000;

// A connection with a deep pipeline. Its room takes two large replies that the client has not read.
struct Crowded : Fixture {
  Crowded() {
    node.room = std::make_shared<Room>(5 * kLargeReplyBytes);
    limits.pipeline_first = 100;
    limits.output_bytes_max = kLargeReplyBytes / 2;
  }
  void give(const Connection::Asked& to, char letter) {
    node.room->set_unread(get().output_bytes());
    answer_value(to, Bytes(kLargeReplyBytes, letter));
  }
  void refuse(const Connection::Asked& to, Errc why = cause::kLargeReplies) {
    answer(to, region::rejected(why, "this node has too many requests in flight"));
  }
};

Bytes large_reply(char letter) { return "$100000\r\n" + Bytes(kLargeReplyBytes, letter) + "\r\n"; }

TEST_CASE(
    "postponed reads: a pipeline's replies exceed the room, all arrive in order and memory stays bounded "
    "(G9)",
    "[resp]") {
  Crowded f;
  const bool reversed = GENERATE(false, true);
  Bytes expected;
  for (char letter = 'a'; letter < 'u'; ++letter) {
    f.send({"GET", Bytes(1, letter)});
    expected += large_reply(letter);
  }
  auto first = std::exchange(f.asked, {});
  if (reversed) std::ranges::reverse(first);
  for (const auto& one : first) f.give(one, one.request.key.bytes().front());
  CHECK(f.get().output_bytes() < 4 * kLargeReplyBytes);
  f.send({"PING"});
  CHECK(f.asked.empty());  // The client has to read first.
  Bytes output = f.output();
  while (!f.asked.empty()) {
    REQUIRE(f.asked.size() == 1);
    const auto again = f.next();
    f.give(again, again.request.key.bytes().front());
    output += f.output();
  }
  output += f.output();
  CHECK((output == expected + "+PONG\r\n"));
  CHECK(f.get().idle());
}

TEST_CASE("postponed reads: a later command writes the key, the read is not repeated behind it", "[resp]") {
  Crowded f;
  f.send({"GET", "k"});
  f.send({"GET", "other"});
  f.send({"SET", "k", "new"});
  const auto pinned = f.next(), other = f.next(), write = f.next();
  f.refuse(pinned);
  f.refuse(other);
  f.answer(write, {});
  CHECK(f.output().starts_with("-BUSY "));
  CHECK(f.next().request.key == "other");
  CHECK(f.asked.empty());
}

TEST_CASE("postponed reads: a later command has several keys, the read is not repeated behind it", "[resp]") {
  Crowded f;
  f.send({"GET", "k"});
  f.send({"MSET", "a", "1", "k", "new"});
  f.refuse(f.next());
  CHECK(f.output().starts_with("-BUSY "));
}

TEST_CASE("postponed reads: a read is repeated, no later read of its key shows an older value", "[resp]") {
  Crowded f;
  f.send({"GET", "k"});
  f.send({"GET", "k"});
  const auto first = f.next(), second = f.next();
  f.refuse(first);
  f.send({"SET", "k", "later"});
  f.answer_value(f.next(), "new");
  f.answer_value(second, "old");
  const auto again = f.next();
  CHECK(again.request.op == region::Op::get);
  CHECK(f.asked.empty());
  f.answer_value(again, "new");
  CHECK(f.output() == "$3\r\nnew\r\n$3\r\nnew\r\n");
  CHECK(f.next().request.op == region::Op::set);
}

TEST_CASE("postponed reads: a read is refused again and again, or for another reason, the client is told",
          "[resp]") {
  Crowded f;
  f.send({"GET", "k"});
  f.refuse(f.next(), Errc::busy);
  CHECK(f.output().starts_with("-BUSY "));
  f.send({"GET", "k"});
  int attempts = 0;
  for (; !f.asked.empty() && attempts < 100; ++attempts) f.refuse(f.next());
  CHECK(attempts == 7);
  CHECK(f.output().starts_with("-BUSY "));
}

TEST_CASE("postponed reads: a read of a transaction is refused, it is repeated", "[resp]") {
  Crowded f;
  for (const std::vector<Bytes>& words : {std::vector<Bytes>{"MULTI"}, {"GET", "a"}, {"GET", "b"}, {"EXEC"}})
    f.send(words);
  f.refuse(f.next());
  while (!f.asked.empty()) {
    const auto one = f.next();
    f.answer_value(one, one.request.key.bytes());
  }
  CHECK(f.output().ends_with("*2\r\n$1\r\na\r\n$1\r\nb\r\n"));
}

}  // namespace
}  // namespace atolldb::resp
