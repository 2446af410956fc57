// Transactions and watches from the Redis port down to the replicas of a simulated cluster (rule 24).

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>
#include <set>

#include "region/core/state/watches.h"
#include "region/request/request_codec.h"
#include "tests/region/transaction_world.h"

using namespace atolldb;
using namespace atolldb::testing;
using region::Op;
using region::Outcome;

namespace {

Bytes encoded_command(Op op, const Bytes& key) {
  region::Request request;
  request.op = op;
  request.key = key;
  return resp::encode({"", region::encode_requests({request})});
}

Commands fill_hash(size_t fields) {
  Commands commands{{"DEL", "k"}};
  for (size_t i = 0; i < fields; ++i) commands.push_back({"HSET", "k", std::to_string(i), "v"});
  return commands;
}

}  // namespace

TEST_CASE("transactions: many take one token at the same time, one gets it", "[region]") {
  TransactionWorld world;
  world.set(world.other, "token", "t");
  for (uint32_t i = 0; i < 6; ++i)
    world.connect(world.node(0, i % 3)).send_transaction({{"GET", "token"}, {"DEL", "token"}});
  std::multiset<Bytes> replies;
  for (RedisClient& client : world.clients) replies.insert(world.reply(client));
  CHECK(replies.count("*2\r\n$1\r\nt\r\n:1\r\n") == 1);
  CHECK(replies.count("*2\r\n$-1\r\n:0\r\n") == 5);
}

TEST_CASE("transactions: many wait for one key, they share round trips", "[region]") {
  TransactionWorld world;
  world.set_sync_time(Duration::millis(10));
  const Instant before = world.now();
  for (int i = 0; i < 100; ++i)
    world.connect(world.other).send_transaction({{"INCR", "k"}, {"EXPIRE", "k", "60"}});
  std::set<Bytes> replies;
  for (RedisClient& client : world.clients) replies.insert(world.reply(client));
  CHECK(replies.size() == 100);
  CHECK(world.now() - before < Duration::millis(10) * 20);
  CHECK(world.get(world.other, "k").value == "100");
}

TEST_CASE("transactions: a key's TTL is shorter than a round trip, the clock stands still", "[region]") {
  TransactionWorld world;
  world.set_sync_time(Duration::millis(10));
  RedisClient& client = world.connect(world.other);
  CHECK(world.exec(client, {{"SET", "k", "0", "PX", "2", "NX"}, {"INCR", "k"}, {"PTTL", "k"}}) ==
        "*3\r\n+OK\r\n:1\r\n:2\r\n");
  CHECK(world.ask(client, {"EXISTS", "k"}) == ":0\r\n");
}

TEST_CASE("transactions: commands of several keys and errors, the replies are those of Redis", "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  CHECK(
      world.exec(client, {{"MSET", "a", "1", "b", "x", "a", "2"},
                          {"INCR", "b"},
                          {"SADD", "s", "m"},
                          {"MGET", "b", "s", "a"},
                          {"SET", "a", "1", "NONSENSE"},
                          {"EXISTS", "a", "a", "z"},
                          {"SUNIONSTORE", "s", "s"},
                          {"DEL", "a", "s", "z"}}) ==
      "*8\r\n+OK\r\n-ERR value is not an integer or out of range\r\n:1\r\n*3\r\n$1\r\nx\r\n$-1\r\n$1\r\n2\r\n"
      "-ERR syntax error\r\n:2\r\n:1\r\n:2\r\n");
  CHECK(world.exec(client, {{"SELECT", "2"}, {"SET", "b", "y"}, {"APPEND", "b", "z"}}) ==
        "*3\r\n+OK\r\n+OK\r\n:2\r\n");
  CHECK(world.ask(client, {"GET", "b"}) == "$2\r\nyz\r\n");
  CHECK(world.get(world.other, "b").value == "x");
}

TEST_CASE("transactions: scripts are a part of the update, and one that fails leaves no trace", "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  const Bytes digest =
      world.ask(client, {"SCRIPT", "LOAD", "return redis.call('incr', KEYS[1])"}).substr(5, 40);
  const Bytes reply = world.exec(client, {{"SET", "k", "1"},
                                          {"EVALSHA", digest, "1", "k"},
                                          {"EVAL", "redis.call('del', KEYS[1]) error('no')", "1", "k"},
                                          {"EVALSHA", Bytes(40, '0'), "1", "k"},
                                          {"INCR", "k"}});
  CHECK(reply.starts_with("*5\r\n+OK\r\n:2\r\n-ERR "));
  CHECK(reply.ends_with("-NOSCRIPT No matching script. Please use EVAL.\r\n:3\r\n"));
  CHECK(world.get(world.other, "k").value == "3");
}

TEST_CASE("transactions: a large one pauses, other keys are served and no region sees a part", "[region]") {
  TransactionWorld world(2);
  constexpr size_t kFields = 5'000;
  RedisClient& client = world.connect(world.coordinator);
  region::Request count;
  count.op = Op::hlen;
  count.key = "k";
  std::vector<uint64_t> counts;
  client.send_transaction(fill_hash(kFields));
  client.pump();
  region::Request beside;
  beside.op = Op::set;
  beside.key = "beside";
  world.send(world.coordinator, beside);
  REQUIRE(world.run_until([&] {
    counts.push_back(world.send(world.other, count));
    counts.push_back(world.send(world.node(1, 0), count));
    return client.pump();
  }));
  // Computing takes no simulated time, so the order of the dots shows that the later write came in between.
  const auto counter_of = [&](const char* key, const char* path) {
    region::Request inspect;
    inspect.op = Op::inspect;
    inspect.key = key;
    const auto found = nlohmann::json::parse(world.call(world.coordinator, inspect).value);
    const auto dot = found.at(nlohmann::json::json_pointer(path)).get<std::string>();
    return std::stoull(dot.substr(dot.rfind(':') + 1));
  };
  CHECK(counter_of("beside", "/siblings/0/dot") < counter_of("k", "/fields/0/siblings/0/dot"));
  REQUIRE(world.run_until([&] { return world.call(world.node(1, 0), count).number == kFields; }));
  for (const uint64_t one : counts) CHECK(world.response(one).value().number % kFields == 0);
}

TEST_CASE("transactions: a large value is read many times, the replies all arrive", "[region]") {
  TransactionWorld world;
  const Bytes value(100'000, 'v'), reply = "$100000\r\n" + value + "\r\n";
  world.set(world.other, "k", value);
  const Bytes replies =
      world.exec(world.connect(world.other), {{"GET", "k"}, {"STRLEN", "k"}, {"GET", "k"}, {"DEL", "k"}});
  CHECK((replies == "*4\r\n" + reply + ":100000\r\n" + reply + ":1\r\n"));
}

TEST_CASE("transactions: a request has foreign commands, it is refused and changes nothing", "[region]") {
  TransactionWorld world;
  region::Request request;
  request.op = Op::transaction;
  request.key = "first";
  request.value = resp::encode({"DEL", "first"});
  SECTION("behind a write") {
    request.value +=
        GENERATE(resp::encode({"DEL", "second"}), resp::encode({"DEL", "first", "second"}),
                 resp::encode({"FLUSHALL"}), resp::encode({"WATCH", "first"}), resp::encode({"GET"}),
                 resp::encode({"EVAL", "return 1", "2", "first", "first"}), Bytes("*2\r\n$3"),
                 resp::encode({"", "no request"}), encoded_command(Op::del, "second"),
                 encoded_command(Op::transaction, "first"));
  }
  SECTION("a write among reads") { request.op = Op::transaction_read; }
  CHECK(world.call(world.other, request).outcome == Outcome::rejected);
  CHECK(world.get(world.other, "first").found);
}

TEST_CASE("transactions: too few replicas are up, or the disks are full, nothing is done", "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.coordinator);
  const Commands replace{{"DEL", "first"}, {"SADD", "first", "m"}};
  SECTION("replicas") {
    for (const NodeNumber node : world.all())
      if (node != world.coordinator) world.kill(node);
    world.run_for(Duration::seconds(2));
    CHECK(world.exec(client, replace).starts_with("-EXECABORT nothing was done"));
  }
  SECTION("disks") {
    for (const NodeNumber node : world.all()) world.disk(node).capacity_bytes = 0;
    for (int i = 0; world.set(world.coordinator, std::to_string(i), Bytes(20'000, 'v')).code != Errc::full;
         ++i)
      REQUIRE(i < 10'000);
    CHECK(world.exec(client, replace).starts_with("-EXECABORT nothing was done: FULL"));
    CHECK(world.exec(client, {{"GET", "first"}, {"DEL", "first"}}) == "*2\r\n$1\r\nv\r\n:1\r\n");
  }
}

TEST_CASE("transactions: full followers have refused large values, a delete behind those is done",
          "[region]") {
  TransactionWorld world;
  for (const NodeNumber node : world.all())
    if (node != world.coordinator) world.disk(node).capacity_bytes = 8U << 20;
  const Bytes value(200'000, 'v');
  for (int i = 0; world.set(world.coordinator, std::to_string(i), value).outcome == Outcome::done; ++i)
    REQUIRE(i < 100);
  CHECK(world.exec(world.connect(world.other), {{"GET", "first"}, {"DEL", "first"}}) ==
        "*2\r\n$1\r\nv\r\n:1\r\n");
}

TEST_CASE("watches: the key changes in any way, EXEC answers null and does nothing", "[region]") {
  TransactionWorld world(2);
  RedisClient &client = world.connect(world.other), &rival = world.connect(world.coordinator);
  const Bytes written = GENERATE("k", "elsewhere");
  world.ask(client, {"SET", "k", "1", "PX", "20000"});
  REQUIRE(world.ask(client, {"WATCH", "k"}) == "+OK\r\n");
  SECTION("a command") {
    world.ask(rival, GENERATE(Words{"SET", "k", "1"}, Words{"INCR", "k"}, Words{"PERSIST", "k"},
                              Words{"FLUSHDB"}, Words{"EVAL", "redis.call('incr', KEYS[1])", "1", "k"}));
  }
  SECTION("a transaction") { world.exec(rival, {{"INCR", "k"}, {"DECR", "k"}}); }
  SECTION("another region") {
    world.set(world.node(1, 0), "k", "2");
    world.run_for(Duration::seconds(1));
  }
  SECTION("its expiry") { world.run_for(Duration::seconds(20)); }
  SECTION("a new coordinator") {
    world.kill(world.coordinator);
    world.run_for(Duration::seconds(3));
  }
  CHECK(world.exec(client, {{"SET", written, "mine"}}) == kNullReply);
  CHECK(world.get(world.other, written).value != "mine");
  CHECK(world.exec(client, {{"SET", written, "mine"}}) == "*1\r\n+OK\r\n");
}

TEST_CASE("watches: increments expire and the key stays, EXEC answers null", "[region]") {
  TransactionWorld world(2);
  RedisClient &here = world.connect(world.other), &there = world.connect(world.node(1, 0));
  world.exec(here, {{"INCR", "k"}, {"PEXPIRE", "k", "20000"}});
  world.run_for(Duration::seconds(1));
  world.cut_regions(testing::kEu, testing::kUs);
  world.ask(here, {"INCRBY", "k", "100"});
  world.ask(there, {"SET", "k", "5"});
  world.heal();
  world.run_for(Duration::seconds(10));
  world.ask(here, {"WATCH", "k"});
  REQUIRE(world.ask(here, {"GET", "k"}) == "$3\r\n105\r\n");
  world.run_for(Duration::seconds(10));
  REQUIRE(world.ask(here, {"GET", "k"}) == "$1\r\n5\r\n");
  CHECK(world.exec(here, {{"SET", "k", "106"}}) == kNullReply);
}

TEST_CASE("watches: the key stays as it is, EXEC goes ahead", "[region]") {
  TransactionWorld world;
  RedisClient &client = world.connect(world.other), &rival = world.connect(world.coordinator);
  world.ask(client, {"SET", "gone", "1", "PX", "1"});
  world.run_for(Duration::millis(10));
  world.ask(client, {"WATCH", "first", "gone"});
  world.ask(rival, {"SETNX", "first", "w"});
  world.ask(rival, {"WATCH", "first"});
  CHECK(world.exec(rival, {{"SET", "second", "w"}}) == "*1\r\n+OK\r\n");
  world.run_for(Duration::seconds(10));  // the expired key is removed
  CHECK(world.exec(client, {{"SET", "first", "x"}, {"SET", "gone", "x"}}) == "*2\r\n+OK\r\n+OK\r\n");
}

TEST_CASE("watches: many watch one key and write it last, one of them goes ahead", "[region]") {
  TransactionWorld world;
  const bool with_other_key = GENERATE(false, true);
  for (uint32_t i = 0; i < 6; ++i) world.ask(world.connect(world.node(0, i % 3)), {"WATCH", "version"});
  for (RedisClient& client : world.clients)
    client.send_transaction({{"INCR", with_other_key ? "data" : "version"}, {"INCR", "version"}});
  size_t nulls = 0;
  for (RedisClient& client : world.clients) nulls += world.reply(client) == kNullReply ? 1 : 0;
  CHECK(nulls == 5);
  CHECK(world.get(world.other, "version").value == (with_other_key ? "1" : "2"));
}

TEST_CASE("watches: a claim keeps others out until its release or its time, and the table is bounded (G9)",
          "[region][G9]") {
  using region::Watches;
  Watches watches;
  const Instant now{0};
  const uint64_t version = watches.begin("k", now);
  watches.claim("k", "a", now);
  CHECK(watches.holds("k", version, "a", now));
  CHECK_FALSE(watches.holds("k", version, "b", now));
  CHECK(watches.holds("k", version, "b", now + Watches::kClaimedFor));
  watches.note_change("k", now);
  const uint64_t during = watches.begin("k", now);
  watches.release("k", "a");
  CHECK_FALSE(watches.holds("k", during, "b", now));
  const uint64_t after = watches.begin("k", now);
  CHECK(watches.holds("k", after, "b", now));
  for (size_t i = 0; i < Watches::kKeysMax; ++i) watches.begin(std::to_string(i), now);
  CHECK(watches.size() == Watches::kKeysMax);
  CHECK_FALSE(watches.holds("k", after, "b", now));
}
