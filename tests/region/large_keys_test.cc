// A small answer does not read a large key, and a key of any size can be removed.

#include <iterator>
#include <sstream>

#include "crdt/base/size_limits.h"
#include "tests/region/transaction_world.h"

namespace atolldb::testing::large_key_tests {
namespace {

struct LargeWorld : TransactionWorld {
  explicit LargeWorld(uint32_t regions = 1)
      : TransactionWorld(WorldOptions{
            .regions = regions, .nodes = 2, .n = 1, .r = 1, .w = 1, .partitions = 1, .by_slots = true}) {}

  Bytes run(const Bytes& command) {
    std::istringstream words(command);
    return ask(client, Words(std::istream_iterator<Bytes>(words), std::istream_iterator<Bytes>()));
  }
  // Runs a command on the key for each `i` of a Lua loop.
  void fill(const Bytes& key, const Bytes& range, const Bytes& command, const Bytes& arguments) {
    const Bytes call = "redis.call('" + command + "', KEYS[1], " + arguments + ")";
    REQUIRE(ask(client, {"EVAL", "for i = " + range + " do " + call + " end", "1", key}) == "$-1\r\n");
  }
  void converge() {
    heal();
    REQUIRE(run_until([this] { return converged(); }));
  }

  RedisClient& client = connect(other);
};

}  // namespace

TEST_CASE("large keys: the answer is small, the command reads few items", "[region]") {
  LargeWorld world;
  world.run(GENERATE("SELECT 0", "SELECT 1"));
  world.fill("zset", "1, 1200", "ZADD", "i, i");
  world.fill("set", "1, 1200", "SADD", "i");
  world.fill("list", "1, 1200", "RPUSH", "i");
  world.run("ZADD few 5 7 6 none");
  const LoweredLimit lowered(SizeLimit::read_bytes, 500);
  CHECK(world.run("ZINTER 3 zset set few WEIGHTS 1 100 10 WITHSCORES") == resp::encode({"7", "157"}));
  CHECK(world.run("ZINTERSTORE ranked 2 few zset") == ":1\r\n");
  CHECK(world.run("ZDIFF 3 few zset set WITHSCORES") == resp::encode({"none", "6"}));
  CHECK(world.run("ZINTER 2 zset absent") == "*0\r\n");
  CHECK(world.run("ZINTER 2 absent list").starts_with("-WRONGTYPE"));
  CHECK(world.run("ZINTERCARD 2 zset set LIMIT 3") == ":3\r\n");
  CHECK(world.run("SINTERCARD 2 set set LIMIT 3") == ":3\r\n");
  CHECK(world.run("ZINTERCARD 1 set") == ":1200\r\n");
  CHECK(world.run("ZRANDMEMBER zset -5").starts_with("*5\r\n"));
  for (const Bytes key : {"list", "zset"}) {
    CHECK(world.run("SORT " + key + " BY nosort LIMIT 9 2") == resp::encode({"10", "11"}));
    CHECK(world.run("SORT " + key + " BY nosort LIMIT 1198 -1 DESC") == resp::encode({"2", "1"}));
    CHECK(world.run("SORT " + key + " BY nosort LIMIT 1200 5 DESC") == "*0\r\n");
  }
}

TEST_CASE("large keys: the sources of a combination have several pages, each member counts once",
          "[region]") {
  LargeWorld world;
  world.run(GENERATE("SELECT 0", "SELECT 1"));
  world.fill("twos", "2, 3600, 2", "ZADD", "i, i");
  world.fill("threes", "3, 3600, 3", "SADD", "i");
  CHECK(world.run("ZINTERCARD 2 twos threes LIMIT 601") == ":600\r\n");
  CHECK(world.run("ZINTERCARD 2 twos twos") == ":1800\r\n");
  CHECK(world.run("ZDIFF 2 twos threes").starts_with("*1200\r\n"));
  CHECK(world.run("ZDIFF 2 threes twos").starts_with("*600\r\n"));
  CHECK(world.run("ZUNIONSTORE all 2 twos threes") == ":2400\r\n");
  CHECK(world.run("ZMSCORE all 2 3 3600") == resp::encode({"2", "1", "3601"}));
}

TEST_CASE("large keys: a key has too many counters for one update, it goes and later increments stay",
          "[region]") {
  const bool is_hash = GENERATE(true, false), flushes = GENERATE(true, false);
  LargeWorld world(2);
  world.fill("k", "1, 100", is_hash ? "HINCRBY" : "ZINCRBY", "i, i");
  world.converge();
  world.cut_regions(RegionId{0}, RegionId{1});
  RedisClient& remote = world.connect(world.node(1, 0));
  world.ask(remote, {is_hash ? "HINCRBY" : "ZINCRBY", "k", "7", "7"});
  const LoweredLimit lowered(SizeLimit::removed_rows, flushes ? 30 : 25);
  REQUIRE(world.run(is_hash ? "HLEN k" : "ZCARD k") == ":100\r\n");
  CHECK_THAT(world.run("SET k value"), Catch::StartsWith("-TOOLARGE the key \"k\""));
  CHECK(world.run(flushes ? "FLUSHALL" : "UNLINK k") == (flushes ? "+OK\r\n" : ":1\r\n"));
  CHECK(world.run("EXISTS k") == ":0\r\n");
  world.converge();
  CHECK(world.run(is_hash ? "HGETALL k" : "ZRANGE k 0 -1 WITHSCORES") == resp::encode({"7", "7"}));
}

TEST_CASE("large keys: a write follows a delete in steps, the delete never removes that write", "[region]") {
  LargeWorld world;
  world.fill("k", "1, 100", "HINCRBY", "i, i");
  REQUIRE(world.run("HLEN k") == ":100\r\n");
  const LoweredLimit lowered(SizeLimit::removed_rows, 10);
  world.client.send({"DEL", "k"});
  CHECK_THAT(world.run("HSET k early 1"), Catch::StartsWith("-TOOLARGE"));
  CHECK(world.run("HLEN k") == ":101\r\n");
  bool has_sent = false;
  world.client.on_request = [&](const region::Request& request) {
    if (request.op == region::Op::remove_counters && !std::exchange(has_sent, true))
      world.client.send({"HSET", "k", "late", "1"});
  };
  CHECK(world.run("DEL k") == ":1\r\n:1\r\n");
  CHECK(world.run("HKEYS k") == resp::encode({"late"}));
}

TEST_CASE("large keys: a trim is too large for one update, it keeps the same items", "[region]") {
  LargeWorld world;
  const LoweredLimit lowered(SizeLimit::removed_rows, 7);
  for (const Bytes range :
       {"0 2", "-3 -1", "37 99", "-99 -38", "18 20", "-22 -20", "18 -20", "-22 20", "9 3"}) {
    INFO(range);
    world.run("DEL k");
    world.fill("k", "1, 40", "RPUSH", "i");
    const Bytes kept = world.run("LRANGE k " + range);
    CHECK(world.run("LTRIM k " + range) == "+OK\r\n");
    CHECK(world.run("LRANGE k 0 -1") == kept);
  }
}

TEST_CASE("large keys: a losing hash is larger than an update, its key can be deleted", "[region]") {
  LargeWorld world(2);
  world.cut_regions(RegionId{0}, RegionId{1});
  world.fill("k", "1, 100", "HSET", "i, string.rep('v', 100)");
  world.ask(world.connect(world.node(1, 0)), {"SET", "k", "winner"});
  world.converge();
  const LoweredLimit lowered(SizeLimit::update_bytes, 5'000);
  CHECK(world.run("DEL k") == ":1\r\n");
  world.converge();
  CHECK(world.run("EXISTS k") == ":0\r\n");
}

}  // namespace atolldb::testing::large_key_tests
