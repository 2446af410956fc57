// Which commands outside MULTI become transactions, and what follows an attempt that has failed.

#include "region/request/request_transaction.h"
#include "tests/resp/abilities.h"
#include "tests/resp/fixture.h"

namespace atolldb::resp {
namespace {

struct Lone : Fixture {
  Lone() { set_ability(node, Ability::transactions, true); }
  void add_members(size_t count, size_t bytes_each = 1) {
    std::vector<Bytes> words(2 + count, Bytes(bytes_each, 'm'));
    words[0] = "SADD";
    words[1] = "k";
    send(words);
  }
  void refuse_attempt(Errc code, region::Outcome outcome = region::Outcome::rejected) {
    const Connection::Asked attempt = next();
    REQUIRE(attempt.request.op == region::Op::transaction);
    answer(attempt, {.outcome = outcome, .code = code, .message = "why"});
  }
};

}  // namespace

TEST_CASE("RESP lone command: SRANDMEMBER may ask a second time, a later write does not overtake it",
          "[resp]") {
  Lone at;
  at.send({"SRANDMEMBER", "k", "-2"});
  at.send({"DEL", "k"});
  CHECK(at.asked.size() == 1);
  at.answer(at.next(), {.values = {"m"}});
  CHECK(at.next().request.op == region::Op::del);
}

TEST_CASE("RESP lone command: the collection is small, the command is one ordinary request", "[resp]") {
  Lone at;
  at.send(GENERATE(std::vector<Bytes>{"HGETALL", "k"}, std::vector<Bytes>{"SMEMBERS", "k"},
                   std::vector<Bytes>{"LRANGE", "k", "0", "-1"}, std::vector<Bytes>{"ZADD", "k", "1", "m"},
                   std::vector<Bytes>{"ZREMRANGEBYRANK", "k", "0", "-1"}, std::vector<Bytes>{"DEL", "k"}));
  const Connection::Asked only = at.next();
  CHECK_FALSE(region::is_transaction(only.request.op));
  at.answer(only, {});
  CHECK(at.get().idle());
}

TEST_CASE("RESP lone command: one key is named twice, the command is one transaction", "[resp]") {
  Lone at;
  at.send(GENERATE(std::vector<Bytes>{"MSET", "k", "1", "k", "2"}, std::vector<Bytes>{"DEL", "k", "k"}));
  CHECK(region::is_transaction(at.next().request.op));
  CHECK(at.asked.empty());
}

TEST_CASE("RESP lone command: a node runs version 0.4, SMOVE adds before it removes (G14)", "[resp]") {
  Lone at;
  set_ability(at.node, Ability::open_drafts, false);
  at.send({"SMOVE", "b", "a", "m"});
  for (int look = 0; look < 3; ++look) at.answer_value(at.next(), "set");
  for (const region::Op op : {region::Op::sadd, region::Op::srem}) {
    const Connection::Asked write = at.next();
    CHECK(write.request.op == op);
    at.answer(write, {.number = 1});
  }
  CHECK(at.output() == ":1\r\n");
}

TEST_CASE("RESP lone command: the coordinator keeps no draft open, a STORE runs as ordinary requests",
          "[resp]") {
  Lone at;
  at.send({"SUNIONSTORE", "a", "a", "b"});
  const Connection::Asked open = at.next();
  CHECK(region::stays_open(open.request));
  at.answer(open, {.found = true});
  const Connection::Asked release = at.next();
  CHECK(release.request.op == region::Op::transaction_read);
  at.answer(release, {.found = true});
  CHECK_FALSE(region::is_transaction(at.next().request.op));
}

TEST_CASE("RESP lone command: a read names one key twice, it asks once and the pipeline goes on", "[resp]") {
  Lone at;
  at.send({"MGET", "k", "k"});
  at.send({"EXISTS", "k", "k", "k"});
  at.send({"GET", "other"});
  for (const region::Op op : {region::Op::get, region::Op::type, region::Op::get}) {
    const Connection::Asked one = at.next();
    CHECK(one.request.op == op);
    if (op == region::Op::get && one.request.key == "k") CHECK(at.asked.size() == 2);
    at.answer(one, {.found = true, .value = "v"});
  }
  CHECK(at.output() == "*2\r\n$1\r\nv\r\n$1\r\nv\r\n:3\r\n$1\r\nv\r\n");
}

TEST_CASE("RESP lone command: MGET repeats a large value too often, it is refused", "[resp]") {
  Lone at;
  at.send({"MGET", "k", "k", "k", "k", "k"});
  at.answer(at.next(), {.found = true, .value = Bytes(15U << 20, 'v')});
  CHECK(at.output().starts_with("-TOOLARGE "));
}

TEST_CASE("RESP lone command: no transaction can hold it, it is sent in portions", "[resp]") {
  Lone at;
  if (GENERATE(false, true)) {
    at.add_members(5000, 7000);
  } else {
    at.add_members(5000);
    at.refuse_attempt(Errc::too_large);
  }
  for (const int64_t members : {4096, 904}) {
    const Connection::Asked portion = at.next();
    REQUIRE(std::ssize(portion.request.args) == members);
    at.answer(portion, {.number = members});
  }
  CHECK(at.output() == ":5000\r\n");
}

TEST_CASE("RESP lone command: a range is too large for a transaction, it is removed in portions", "[resp]") {
  Lone at;
  const int64_t members = GENERATE(300'000, 300'001);
  at.send({"ZREMRANGEBYRANK", "k", "0", "-1"});
  at.answer(at.next(), {.outcome = region::Outcome::rejected, .code = Errc::too_large});
  at.answer(at.next(), {.number = members});
  CHECK(at.next().request.op == (members == 300'000 ? region::Op::transaction : region::Op::zremrange));
}

TEST_CASE("RESP lone command: its coordinator stays busy, it is repeated a few times and then fails",
          "[resp]") {
  Lone at;
  at.add_members(5000);
  at.send({"PING"});
  at.refuse_attempt(Errc::busy);
  for (int attempt = 2; attempt <= 12; ++attempt) {
    CHECK(at.output().empty());
    at.refuse_attempt(Errc::busy);
    CHECK(at.asked.empty());
    at.get().tick({}, at.asked);
  }
  CHECK(at.output() == "-BUSY why\r\n+PONG\r\n");
  CHECK(at.node.statistics->errors_total() == 1);
}

TEST_CASE("RESP lone command: its outcome is unknown, it is not repeated", "[resp]") {
  Lone at;
  at.add_members(5000);
  at.refuse_attempt(Errc::busy, region::Outcome::unknown);
  CHECK(at.asked.empty());
  CHECK(at.output() == "-UNKNOWN why\r\n");
}

TEST_CASE("RESP lone command: the connection ends while it waits for an earlier one, both are answered",
          "[resp]") {
  Lone at;
  at.send({"GET", "a"});
  at.add_members(5000);
  at.get().end("ERR the end");
  REQUIRE(at.asked.size() == 1);
  at.answer_value(at.next(), "v");
  CHECK(at.get().is_half_done());
  at.answer(at.next(), {.found = true, .values = {":1\r\n"}, .number = 1});
  CHECK(at.output() == "$1\r\nv\r\n:1\r\n-ERR the end\r\n");
  CHECK(at.get().finished());
}

}  // namespace atolldb::resp
