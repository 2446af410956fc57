// Lists and blocking pops from the Redis port down to the replicas of a simulated cluster (rule 43).

#include "crdt/types/lists/lists.h"

#include <catch2/catch.hpp>
#include <set>

#include "region/core/routing/waiters.h"
#include "region/core/scheduler/batch.h"
#include "region/script/interpreter.h"
#include "tests/crdt/site.h"
#include "tests/region/transaction_world.h"

namespace atolldb::testing::list_tests {

namespace {

using region::Op;

// Much shorter than the time after which a wait is repeated.
constexpr Duration kPromptly = Duration::millis(200);

Bytes bulks(const Words& words) { return resp::encode(words); }

struct QueueWorld : TransactionWorld {
  using TransactionWorld::TransactionWorld;

  // Returns a new client that is blocked in this command.
  RedisClient& block(NodeNumber at, const Words& words) {
    RedisClient& client = connect(at);
    client.send(words);
    REQUIRE(!answered(client, Duration::millis(50)));
    return client;
  }
  bool answered(RedisClient& client, Duration within) {
    return run_until(
        [&] {
          for (RedisClient& one : clients) one.pump();
          return client.pump();
        },
        within);
  }
  Bytes prompt_reply(RedisClient& client) {
    REQUIRE(answered(client, kPromptly));
    return client.take_reply();
  }
  Bytes ask_at(NodeNumber at, const Words& words) { return ask(connect(at), words); }
};

}  // namespace

TEST_CASE("lists: many clients push and pop one key, they share round trips and no item", "[region]") {
  QueueWorld world;
  world.set_sync_time(Duration::millis(10));
  const Instant before = world.now();
  for (const bool pushes : {true, false}) {
    for (uint32_t i = 0; i < 100; ++i)
      world.connect(world.node(0, i % 3))
          .send(pushes ? Words{"LPUSH", "q", std::to_string(i)} : Words{"RPOP", "q"});
    std::set<Bytes> replies;
    for (size_t i = pushes ? 0 : 100; i < world.clients.size(); ++i)
      replies.insert(world.reply(world.clients[i]));
    CHECK(replies.size() == 100);
  }
  CHECK(world.now() - before < Duration::millis(10) * 20);
  CHECK(world.ask_at(world.other, {"EXISTS", "q"}) == ":0\r\n");
}

TEST_CASE("lists: one connection pipelines pushes and other writes, they take effect in order", "[region]") {
  QueueWorld world;
  RedisClient& client = world.connect(world.other);
  for (const Words& words : Commands{{"RPUSH", "q", "a"},
                                     {"RPUSH", "q", "b"},
                                     {"DEL", "q"},
                                     {"RPUSH", "q", "c"},
                                     {"LLEN", "q"},
                                     {"RPUSH", "q", "d"},
                                     {"LPOP", "q"},
                                     {"LRANGE", "q", "0", "-1"}})
    client.send(words);
  CHECK(world.reply(client) == ":1\r\n:2\r\n:1\r\n:1\r\n:1\r\n:2\r\n$1\r\nc\r\n" + bulks({"d"}));
}

TEST_CASE("lists: writes search a long list in vain, their batch is full early", "[region]") {
  crdt::Site site(1);
  const std::vector<BytesView> items(1'024, "item");
  site.run(crdt::lists::push(site.replica, {"q", site.dot(), site.hlc()}, crdt::lists::End::right, items));
  region::Request search;
  search.op = Op::lrem;
  search.key = Key("q");
  search.value = "missing";
  script::LuaInterpreter interpreter;
  region::Batch batch(site.replica, search.key, {site.dot(), site.hlc()}, interpreter);
  size_t searches = 0;
  for (uint64_t steps = 0; !batch.is_full(); ++searches) REQUIRE(batch.run(search, 0, steps).has_value());
  CHECK(searches == 64);
}

TEST_CASE("lists: full batches write nothing, the requests behind them run in later turns", "[region]") {
  QueueWorld world;
  RedisClient& client = world.connect(world.other);
  client.send({"RPUSH", "q", "a"});
  for (int i = 0; i < 3; ++i) client.send({"LSET", "q", "1000000", "b"});
  client.send({"LLEN", "q"});
  client.send({"LPOP", "q"});
  CHECK_THAT(world.reply(client), Catch::EndsWith("index out of range\r\n:1\r\n$1\r\na\r\n"));
}

TEST_CASE("lists: a list has a TTL, pushes keep it and the list expires whole", "[region]") {
  QueueWorld world;
  RedisClient& client = world.connect(world.other);
  world.ask(client, {"RPUSH", "q", "a"});
  world.ask(client, {"EXPIRE", "q", "5"});
  for (const char* item : {"b", "c", "d"}) client.send({"RPUSH", "q", item});
  client.send({"LPOP", "q"});
  world.reply(client);
  CHECK(world.ask(client, {"TTL", "q"}) == ":5\r\n");
  world.run_for(Duration::seconds(6));
  CHECK(world.ask(client, {"LPOP", "q"}) == "$-1\r\n");
  CHECK(world.ask(client, {"RPUSH", "q", "e"}) == ":1\r\n");
  CHECK(world.ask(client, {"TTL", "q"}) == ":-1\r\n");
}

TEST_CASE("blocking pops: clients of three nodes wait, they are served in the order of their arrival",
          "[region]") {
  QueueWorld world;
  for (uint32_t i = 0; i < 6; ++i) world.block(world.node(0, 2 - i % 3), {"BLPOP", "q", "0"});
  world.run_for(Duration::seconds(10));
  for (size_t i = 0; i < 6; ++i) {
    world.ask_at(world.other, {"RPUSH", "q", std::to_string(i)});
    CHECK(world.prompt_reply(world.clients[i]) == bulks({"q", std::to_string(i)}));
  }
}

TEST_CASE("blocking pops: one push brings two items for three clients, the last one goes on waiting",
          "[region]") {
  QueueWorld world;
  for (uint32_t i = 0; i < 3; ++i) world.block(world.node(0, i), {"BRPOP", "other", "q", "2"});
  world.ask_at(world.other, {"LPUSH", "q", "a", "b"});
  const std::set<Bytes> served{world.prompt_reply(world.clients[0]), world.prompt_reply(world.clients[1])};
  CHECK(served == std::set{bulks({"q", "a"}), bulks({"q", "b"})});
  CHECK(!world.answered(world.clients[2], Duration::millis(1'500)));
  CHECK(world.answered(world.clients[2], Duration::millis(600)));
  CHECK(world.clients[2].take_reply() == kNullReply);
}

TEST_CASE("blocking pops: a transaction or script pushes, the client is woken", "[region]") {
  QueueWorld world;
  RedisClient& waiter = world.block(world.other, {"BLPOP", "q", "0"});
  world.exec(world.connect(world.other), {{"RPUSH", "q", "gone"}, {"DEL", "q"}});
  CHECK(!world.answered(waiter, kPromptly));
  if (GENERATE(false, true))
    world.exec(world.connect(world.other), {{"RPUSH", "q", "a"}, {"LLEN", "q"}});
  else
    world.ask_at(world.other, {"EVAL", "return redis.call('rpush', KEYS[1], 'a')", "1", "q"});
  CHECK(world.prompt_reply(waiter) == bulks({"q", "a"}));
}

TEST_CASE("blocking pops: a removal follows the push at once, the waiting client is served first",
          "[region]") {
  QueueWorld world;
  const NodeNumber at = GENERATE(false, true) ? world.other : world.coordinator;
  RedisClient& client = world.connect(world.other);
  for (const Words& removal : Commands{{"DEL", "q"},
                                       {"LPOP", "q"},
                                       {"LTRIM", "q", "1", "0"},
                                       {"EXPIRE", "q", "0"},
                                       {"EVAL", "redis.call('del', KEYS[1])", "1", "q"}}) {
    CAPTURE(removal);
    RedisClient& first = world.block(at, {"BLPOP", "q", "0"});
    RedisClient& second = world.block(at, {"BLPOP", "q", "0"});
    for (const Words& words : Commands{{"RPUSH", "q", "a"}, {"RPUSH", "q", "b"}, removal}) client.send(words);
    world.prompt_reply(client);
    CHECK(world.prompt_reply(first) == bulks({"q", "a"}));
    CHECK(world.prompt_reply(second) == bulks({"q", "b"}));
  }
  RedisClient& waiter = world.block(at, {"BZPOPMIN", "q", "0"});
  client.send({"ZADD", "q", "1", "a"});
  client.send({"ZREM", "q", "a"});
  CHECK(world.prompt_reply(client) == ":1\r\n:0\r\n");
  CHECK(world.prompt_reply(waiter) == bulks({"q", "a", "1"}));
}

TEST_CASE("blocking pops: the woken client never pops, a removal goes on after a moment", "[region]") {
  QueueWorld world;
  world.block(world.other, {"BLPOP", "q", "0"});
  RedisClient& client = world.connect(world.coordinator);
  client.send({"RPUSH", "q", "a"});
  client.send({"DEL", "q"});
  REQUIRE(world.run_until([&] { return client.pump(); }, kPromptly + kPromptly));
  CHECK(client.take_reply() == ":1\r\n:1\r\n");
}

TEST_CASE("blocking pops: they are part of a transaction, nothing waits", "[region]") {
  QueueWorld world;
  RedisClient& client = world.connect(world.other);
  CHECK(world.exec(client, {{"BLPOP", "q", "0"}}) == "*1\r\n" + Bytes(kNullReply));
  world.ask(client, {"RPUSH", "second", "a", "b", "c"});
  CHECK(world.exec(client, {{"BLPOP", "none", "second", "0"}, {"LMPOP", "2", "none", "second", "RIGHT"}}) ==
        "*2\r\n" + bulks({"second", "a"}) + "*2\r\n$6\r\nsecond\r\n" + bulks({"c"}));
  CHECK(world.ask(client, {"LRANGE", "second", "0", "-1"}) == bulks({"b"}));
}

TEST_CASE("blocking pops: a sorted set gets a member, only its own kind of pop is woken", "[region]") {
  QueueWorld world;
  RedisClient& of_list = world.block(world.other, {"BLPOP", "z", "0"});
  RedisClient& of_set = world.block(world.other, {"BZPOPMIN", "z", "0"});
  world.ask_at(world.coordinator, {"ZADD", "z", "2", "b", "1.5", "a"});
  CHECK(world.prompt_reply(of_set) == bulks({"z", "a", "1.5"}));
  CHECK(!world.answered(of_list, Duration::seconds(3)));
}

TEST_CASE("blocking pops: another region pushes, the client is woken", "[region]") {
  QueueWorld world(2);
  RedisClient& waiter = world.block(world.other, {"BLPOP", "q", "0"});
  world.ask_at(world.node(1, 0), {"RPUSH", "q", "a"});
  CHECK(world.prompt_reply(waiter) == bulks({"q", "a"}));
}

TEST_CASE("blocking pops: the coordinator dies, the client goes on waiting and is served", "[region]") {
  QueueWorld world;
  RedisClient& waiter = world.block(world.other, {"BLPOP", "q", "0"});
  world.kill(world.coordinator);
  CHECK(!world.answered(waiter, Duration::seconds(10)));
  CHECK(world.ask_at(world.other, {"RPUSH", "q", "a"}) == ":1\r\n");
  CHECK(world.prompt_reply(waiter) == bulks({"q", "a"}));
}

TEST_CASE("blocking pops: the coordinator changes between two waits, the clients keep their order",
          "[region]") {
  QueueWorld world;
  RedisClient& first = world.block(world.other, {"BLPOP", "q", "0"});
  world.drain(world.coordinator);
  RedisClient& second = world.block(world.other, {"BLPOP", "q", "0"});
  REQUIRE(world.set(world.other, "first", "v").coordinator != world.coordinator);
  REQUIRE(!world.answered(second, Duration::millis(50)));
  world.ask_at(world.other, {"RPUSH", "q", "a"});
  CHECK(world.prompt_reply(first) == bulks({"q", "a"}));
}

TEST_CASE("blocking pops: a woken move fails, the next client gets the item without delay", "[region]") {
  const bool is_one_group = GENERATE(true, false);
  QueueWorld world(WorldOptions{.regions = 1, .by_slots = true});
  const Bytes text = is_one_group ? "{q}text" : "text";
  world.ask_at(world.other, {"SET", text, "v"});
  for (int round = 0; round < 3; ++round) {
    RedisClient& mover = world.block(world.other, {"BRPOPLPUSH", "q", text, "0"});
    RedisClient& next = world.block(world.other, {"BLPOP", "q", "0"});
    world.ask_at(world.other, {"RPUSH", "q", "a"});
    CHECK(world.prompt_reply(mover).starts_with("-WRONGTYPE"));
    CHECK(world.prompt_reply(next) == bulks({"q", "a"}));
  }
}

TEST_CASE("blocking pops: the first client's node dies, the next client gets the item", "[region]") {
  QueueWorld world;
  world.block(world.other, {"BLPOP", "q", "0"});
  world.kill(world.other);
  RedisClient& second = world.block(world.coordinator, {"BLPOP", "q", "0"});
  world.ask_at(world.coordinator, {"RPUSH", "q", "a"});
  REQUIRE(world.answered(second, Duration::seconds(3)));
  CHECK(second.take_reply() == bulks({"q", "a"}));
}

TEST_CASE("blocking pops: the client closes its connection, nothing is popped for it", "[region]") {
  QueueWorld world;
  RedisClient& gone = world.block(world.other, {"BLPOP", "q", "0"});
  gone.send({"SET", "behind", "v"});
  RedisClient& next = world.block(world.other, {"BLPOP", "q", "0"});
  gone.close();
  world.ask_at(world.coordinator, {"RPUSH", "q", "a", "b"});
  CHECK(world.prompt_reply(next) == bulks({"q", "a"}));
  CHECK(gone.take_reply().starts_with("-UNAVAILABLE nothing was popped"));
  CHECK(world.ask_at(world.other, {"LRANGE", "q", "0", "-1"}) == bulks({"b"}));
  CHECK(!world.get(world.other, "behind").found);
}

TEST_CASE("LMPOP: the client closes its side, this and later commands are carried out", "[region]") {
  QueueWorld world;
  world.ask_at(world.other, {"RPUSH", "q", "a"});
  RedisClient& client = world.connect(world.other);
  client.send({"LMPOP", "2", "none", "q", "LEFT"});
  client.send({"SET", "behind", "v"});
  client.close();
  REQUIRE(world.answered(client, Duration::seconds(3)));
  CHECK(client.take_reply() == "*2\r\n$1\r\nq\r\n" + bulks({"a"}) + "+OK\r\n");
}

TEST_CASE("blocking pops: a node's clients wait for too many keys, the next one is refused", "[region]") {
  QueueWorld world(WorldOptions{.regions = 1, .nodes = 2, .n = 1, .r = 1, .w = 1, .partitions = 1});
  region::Request wait;
  wait.op = Op::await_items;
  wait.value = region::Wait{.connection = 1}.encode();
  wait.args = {"q"};
  CHECK(world.call(world.other, wait).code == Errc::invalid);  // It has not passed the Redis port.
  wait.by_user = true;
  wait.args.resize(region::Waiters::kKeysMax + 1, "q");
  CHECK(world.call(world.other, wait).code == Errc::busy);
}

}  // namespace atolldb::testing::list_tests
