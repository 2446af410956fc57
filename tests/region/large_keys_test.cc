// A small answer does not read a large key, and a key of any size can be removed.

#include <iterator>
#include <set>
#include <sstream>

#include "crdt/base/size_limits.h"
#include "tests/region/transaction_world.h"

namespace atolldb::testing::large_key_tests {
namespace {

struct LargeWorld : TransactionWorld {
  // With `has_small_updates`, each portion of a large removal is an update of its own.
  explicit LargeWorld(uint32_t regions = 1, bool has_small_updates = false)
      : TransactionWorld(options(regions, has_small_updates)) {}

  static WorldOptions options(uint32_t regions, bool has_small_updates) {
    WorldOptions out{
        .regions = regions, .nodes = 2, .n = 1, .r = 1, .w = 1, .partitions = 1, .by_slots = true};
    if (has_small_updates) out.clears.merged_at_once_max = 4;
    return out;
  }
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

TEST_CASE("large keys: a source changes before each request of a combination, no write counts in part",
          "[region]") {
  LargeWorld world;
  const size_t members = GENERATE(1500U, 4500U);
  for (size_t first = 1; first < members; first += 1500) {
    const Bytes range = std::to_string(first) + ", " + std::to_string(first + 1499);
    for (const Bytes key : {"a", "b"}) world.fill(key, range, "ZADD", "0, i");
    world.fill("set", range, "SADD", "i");
  }
  int version = 0;
  world.client.on_request = [&](const region::Request& read) {
    if (read.key != "a" && read.key != "b") return;
    region::Request write{.op = region::Op::zadd, .key = read.key};
    ++version;
    for (int i = 0; i < 30; ++i)
      write.args.insert(write.args.end(), {std::to_string(1 + 50 * i), std::to_string(version)});
    world.send(world.coordinator, std::move(write));
  };
  for (const Bytes command : {"ZINTER 2 a b", "ZINTER 2 set b", "ZUNION 2 a b"}) {
    std::istringstream reply(world.run(command + " WITHSCORES"));
    const Words lines{std::istream_iterator<Bytes>(reply), std::istream_iterator<Bytes>()};
    std::set<Bytes> scores;
    for (size_t i = 4; i < lines.size(); i += 4) scores.insert(lines[i]);
    CHECK(scores.size() == 2);
    CHECK(lines.size() / 4 == members);
  }
}

TEST_CASE("large keys: a key has too many counters for one update, it goes and later increments stay",
          "[region]") {
  const Bytes removal = GENERATE("FLUSHALL", "EXPIRE k 0 LT");
  const bool is_hash = removal == "FLUSHALL";
  LargeWorld world(2, true);
  world.fill("k", "1, 1500", is_hash ? "HINCRBY" : "ZINCRBY", "i, i");
  world.converge();
  world.cut_regions(RegionId{0}, RegionId{1});
  world.ask(world.connect(world.node(1, 0)), {is_hash ? "HINCRBY" : "ZINCRBY", "k", "7", "7"});
  CHECK(world.run(removal) == (is_hash ? "+OK\r\n" : ":1\r\n"));
  CHECK(world.run("SET k value NX") == "+OK\r\n");
  CHECK(world.run("GETDEL k") == "$5\r\nvalue\r\n");
  world.converge();
  CHECK(world.run(is_hash ? "HGETALL k" : "ZRANGE k 0 -1 WITHSCORES") == resp::encode({"7", "7"}));
}

TEST_CASE("large keys: a delete is too large for a transaction, it keeps its place in a pipeline",
          "[region]") {
  LargeWorld world(1, true);
  world.run(GENERATE("SELECT 0", "SELECT 1"));
  world.fill("k", "1, 1500", "HINCRBY", "i, i");
  const LoweredLimit lowered(SizeLimit::draft_rows, 100);
  // The first INCR is sent back for a new request id, while the HSET waits for the merge of its key.
  for (const Words& words : Commands{{"HSET", "k", "early", "1"}, {"INCR", "n"}, {"UNLINK", "k"}})
    world.client.send(words);
  CHECK(world.run("HSET k late 1") == ":1\r\n:1\r\n:1\r\n:1\r\n");
  CHECK(world.run("HKEYS k") == resp::encode({"late"}));
}

TEST_CASE("large keys: the keys of a DEL exceed one update, they go before the pipeline continues",
          "[region]") {
  LargeWorld world(1, true);
  world.run(GENERATE("SELECT 0", "SELECT 1"));
  const bool is_bundled = GENERATE(false, true);
  world.fill("{k}a", "1, 1500", "HINCRBY", "i, i");
  world.run("SET {k}b 7");
  const LoweredLimit lowered(SizeLimit::draft_rows, 100);
  CHECK_THAT(world.exec(world.client, {{"DEL", "{k}b", "{k}a"}}),
             Catch::Contains("2200000 counters") && Catch::Contains("'{k}a' outside a transaction"));
  if (is_bundled) world.client.send({"INCR", "{k}b"});
  world.client.send({"DEL", "{k}a", "{k}absent", "{k}a", "{k}b"});
  CHECK(world.run("INCR {k}b") == Bytes(is_bundled ? ":8\r\n" : "") + ":2\r\n:1\r\n");
  CHECK(world.run("EXISTS {k}a") == ":0\r\n");
  CHECK(world.run("GET {k}b") == "$1\r\n1\r\n");
}

TEST_CASE("large keys: a delete outlasts the timeout of its request, it still ends", "[region]") {
  LargeWorld world(1, true);
  world.fill("k", "1, 1500", "HINCRBY", "i, i");
  REQUIRE(world.run("HLEN k") == ":1500\r\n");
  world.set_sync_time(Duration::millis(300));
  world.call(world.coordinator, {.op = region::Op::del, .key = "k", .deadline_ms = 200});
  CHECK(world.run("EXISTS k") == ":0\r\n");
}

TEST_CASE("large keys: a trim is too large for one update, it keeps the same items", "[region]") {
  LargeWorld world(1, true);
  const LoweredLimit lowered(SizeLimit::changed_list_items, 1'024);
  for (const Bytes range : {"600 602", "-602 -600", "1100 -5"}) {
    INFO(range);
    world.run("DEL k");
    world.fill("k", "1, 1200", "RPUSH", "i");
    const Bytes kept = world.run("LRANGE k " + range);
    CHECK(world.run("LTRIM k " + range) == "+OK\r\n");
    CHECK(world.run("LRANGE k 0 -1") == kept);
  }
}

TEST_CASE("large keys: LREM is too large for one update, it removes the same items", "[region]") {
  LargeWorld world(1, true);
  const LoweredLimit lowered(SizeLimit::changed_list_items, 1'024);
  for (const auto& [count, kept] : std::map<Bytes, Words>{
           {"0", {"500", "1000"}}, {"1197", {"500", "1000", "x"}}, {"-1197", {"x", "500", "1000"}}}) {
    world.run("DEL k");
    world.fill("k", "1, 1200", "RPUSH", "i % 500 == 0 and i or 'x'");
    CHECK(world.run("LREM k " + count + " x") == (count == "0" ? ":1198\r\n" : ":1197\r\n"));
    CHECK(world.run("LRANGE k 0 -1") == resp::encode(kept));
  }
}

TEST_CASE("large keys: XADD trims many entries, only a valid addition removes them", "[region]") {
  LargeWorld world(1, true);
  const LoweredLimit lowered(SizeLimit::stream_entries, 1'100);
  const Bytes trim = GENERATE("MAXLEN 2", "MINID 1200");
  world.fill("k", "1, 1200", "XADD", "i, 'f', 'v'");
  CHECK(world.run("XADD k " + trim + " 7 f v").starts_with("-ERR"));
  CHECK(world.run("XLEN k") == ":1200\r\n");
  CHECK(world.run("XADD k " + trim + " 1201 f v") == "$6\r\n1201-0\r\n");
  CHECK(world.run("XLEN k") == ":2\r\n");
}

TEST_CASE("large keys: a string hides many counters, a delete journals them in portions", "[region]") {
  LargeWorld world(2, true);
  world.cut_regions(RegionId{0}, RegionId{1});
  world.fill("k", "1, 1100", "HINCRBY", "i, i");
  world.ask(world.connect(world.node(1, 0)), {"SET", "k", "winner"});
  world.converge();
  CHECK(world.run("DEL k") == ":1\r\n");
  world.converge();
  CHECK(world.run("EXISTS k") == ":0\r\n");
  CHECK(world.rows_stored(world.coordinator) >= 1'000);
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
