// A refusal that Redis would not make discards its transaction or script (rule 24).

#include <iterator>
#include <sstream>

#include "crdt/base/size_limits.h"
#include "tests/region/transaction_world.h"

namespace atolldb::testing::limit_tests {
namespace {

struct Row {
  SizeLimit limit;
  size_t lowered_to;
  const char* commands;  // Each of these exceeds the lowered limit.
  bool needs_one_group = false;
  bool applies_to_scripts = true;
};

const std::vector<Row>& rows() {
  using enum SizeLimit;
  static const std::vector<Row> all{
      {value_bytes, 3,
       "APPEND text x; SETRANGE text 9 x; SETBIT text 99 1; BITFIELD text SET u8 99 1; BITOP NOT copy text; "
       "GETSET text long; MSETNX copy long new x; COPY text copy; RENAME text copy; RENAMENX hash copy; HSET "
       "hash f long; HSETNX hash f long; LPUSH list long; LSET list 0 long; LINSERT list BEFORE one long; "
       "XADD stream * f long; SORT list ALPHA STORE copy"},
      {read_bytes, 3,
       "MGET text new; GETRANGE text 0 -1; SMEMBERS set; SUNION set new; SINTER set set; SDIFF set new; "
       "SUNIONSTORE copy set; SRANDMEMBER set 9; HGETALL hash; HKEYS hash; HVALS hash; HRANDFIELD hash 9; "
       "LRANGE list 0 -1; SORT list ALPHA; SORT_RO set ALPHA; ZRANGE zset 0 -1; ZREVRANGE zset 0 -1; "
       "ZRANGEBYSCORE zset -inf inf; ZUNION 2 zset set; ZINTER 2 zset set; ZDIFF 2 zset new; ZRANGESTORE "
       "copy zset 0 -1; XRANGE stream - +; XREVRANGE stream + -; XREAD STREAMS stream 0; XPENDING stream "
       "group - + 9; DUMP hash; BITOP OR copy text new; COPY set copy; RENAME list hash"},
      {field_bytes, 3, "HMGET hash a b; HGETDEL hash FIELDS 2 a b; HGETEX hash EX 9 FIELDS 2 a b"},
      {combined_bytes, 3,
       "SUNION set new; SINTER set set; SDIFF set new; ZUNION 2 zset set; SUNIONSTORE copy set"},
      {stored_members, 2,
       "SUNIONSTORE copy set; SINTERSTORE copy set; SDIFFSTORE copy set; ZUNIONSTORE copy 1 zset; "
       "ZINTERSTORE copy 1 zset; ZDIFFSTORE copy 1 zset; ZRANGESTORE copy zset 0 -1"},
      {taken_items, 2,
       "LPOP list 3; RPOP list 3; LMPOP 1 list LEFT COUNT 3; BLMPOP 0 2 new list LEFT COUNT 3; SPOP set 3; "
       "SPOP set 9999; ZPOPMIN zset 3; ZPOPMAX zset 3; ZMPOP 1 zset MIN COUNT 3; BZMPOP 0 2 new zset MIN "
       "COUNT 3; ZRANDMEMBER zset 3"},
      {taken_bytes, 3, "LPOP list 3; SPOP set 3; SRANDMEMBER set 3; XCLAIM stream group other 0 1 2 3"},
      {changed_list_items, 1,
       "LPUSH list a b; RPUSHX list a b; LREM list 0 one; LTRIM list 0 0; RENAME list hash"},
      {search_results, 1,
       "LPOS list one COUNT 0; GEOSEARCH zset FROMMEMBER one BYRADIUS 999 km; GEORADIUS zset 1 1 999 km; "
       "GEORADIUSBYMEMBER zset one 999 km STORE copy; GEOSEARCHSTORE copy zset FROMMEMBER one BYRADIUS 999 "
       "km"},
      {listed_key_bytes, 1, "KEYS *"},
      {lcs_words, 1, "LCS text text"},
      {bit_fields, 1, "BITFIELD text GET u8 0 SET u8 8 1; BITFIELD_RO text GET u8 0 GET u8 8"},
      {stream_name_bytes, 5, "XGROUP CREATE stream second 0; XREADGROUP GROUP group second STREAMS stream 0"},
      {stream_entries, 1, "XADD stream MAXLEN 1 * f v; XINFO STREAM stream FULL"},
      {script_reply_bytes, 3, "EVAL return(redis.call('GET',KEYS[1])) 1 text", false, false},
      {transaction_reply_bytes, 20, "LRANGE list 0 -1; LPOP list 3", false, false},
      {draft_keys, 2, "MSET a 1 b 2 c 3", true, false},
      {draft_bytes, 3, "COPY hash copy", true, false},
      {draft_rows, 2, "SUNIONSTORE copy set; COPY set copy", false, false},
      {update_bytes, 4'000, "SETRANGE copy 4090 x"}};
  return all;
}

Commands commands_in(const Bytes& text) {
  Commands commands;
  std::istringstream lines(text);
  for (Bytes line; std::getline(lines, line, ';');) {
    std::istringstream words(line);
    commands.emplace_back(std::istream_iterator<Bytes>(words), std::istream_iterator<Bytes>());
  }
  return commands;
}

// In database 0, each key is a group of its own. Database 1 is one group.
struct FilledWorld : TransactionWorld {
  static constexpr const char* kDelete = "; DEL text set hash list zset stream";

  explicit FilledWorld(int database)
      : TransactionWorld(WorldOptions{
            .regions = 1, .nodes = 2, .n = 1, .r = 1, .w = 1, .partitions = 1, .by_slots = true}) {
    ask(client, {"SELECT", std::to_string(database)});
    fill();
  }

  Bytes run(const Bytes& text) { return exec(client, commands_in(text)); }
  void fill() {
    ask(client, {"FLUSHDB"});
    run("SET text value; SADD set one two three; HSET hash a one b three; RPUSH list one three one; GEOADD "
        "zset 1 1 one 2 2 two 3 3 three; XADD stream 1 f v; XADD stream 2 f v; XADD stream 3 f v; XGROUP "
        "CREATE stream group 0; XREADGROUP GROUP group first STREAMS stream >");
    filled = content();
    REQUIRE(filled.ends_with(":6\r\n"));
  }
  Bytes content() {
    return run(
        "GET text; SMEMBERS set; HGETALL hash; LRANGE list 0 -1; ZRANGE zset 0 -1; XRANGE stream - +; "
        "DBSIZE");
  }

  RedisClient& client = connect(other);
  Bytes filled;
};

constexpr const char* kDiscarded = "-EXECABORT nothing was done: ";

void check_command(FilledWorld& world, const Row& row, const Bytes& command, bool is_one_group) {
  INFO(command);
  const Bytes plain = command + FilledWorld::kDelete;
  std::vector<Bytes> transactions{plain};
  if (!is_one_group) transactions.push_back(plain + "; EXPIRE copy 99");
  if (is_one_group && row.applies_to_scripts)
    for (const Bytes call : {"call", "pcall"})
      transactions.push_back("EVAL redis." + call + "(unpack(ARGV))redis.call('DEL','set') 0 " += plain);
  for (const Bytes& transaction : transactions) {
    INFO(transaction);
    const LoweredLimit lowered(row.limit, row.lowered_to);
    CHECK_THAT(world.run(transaction), Catch::StartsWith(Bytes(kDiscarded) + "TOOLARGE"));
  }
  CHECK(world.content() == world.filled);
  CHECK_THAT(world.run(plain), Catch::StartsWith("*2\r\n") && !Catch::Contains("\n-"));
  world.fill();
}

}  // namespace

TEST_CASE("limits: a command exceeds a size limit, its error names a key", "[region]") {
  FilledWorld world(1);
  const auto error_of = [&](SizeLimit limit, const Bytes& command) {
    const LoweredLimit lowered(limit, 1);
    return world.run(command + FilledWorld::kDelete);
  };
  CHECK_THAT(error_of(SizeLimit::read_bytes, "MGET text new"), Catch::Contains("(key 'text')"));
  CHECK_THAT(error_of(SizeLimit::combined_bytes, "SINTER set set"), Catch::Contains("(key 'set')"));
  CHECK_THAT(error_of(SizeLimit::taken_items, "SPOP set 9999"), Catch::Contains("(key 'set')"));
  CHECK_THAT(error_of(SizeLimit::value_bytes, "SETBIT text 99 1"), Catch::Contains("(key 'text')"));
  CHECK_THAT(error_of(SizeLimit::transaction_reply_bytes, "GET text"), Catch::Contains("(key 'text')"));
  CHECK_THAT(error_of(SizeLimit::draft_keys, "SET a 1; SET b 2"), Catch::Contains("(key 'a')"));
  CHECK_THAT(error_of(SizeLimit::lcs_words, "LCS text text"), Catch::Contains("(keys 'text' and 'text')"));
}

TEST_CASE("limits: a command before a DEL exceeds each limit in turn, the data is delivered or intact",
          "[region]") {
  REQUIRE(rows().size() == static_cast<size_t>(SizeLimit::count));
  const bool is_one_group = GENERATE(false, true);
  FilledWorld world(is_one_group ? 1 : 0);
  for (const Row& row : rows()) {
    CAPTURE(row.limit, is_one_group);
    if (row.needs_one_group && !is_one_group) continue;
    std::istringstream commands(row.commands);
    for (Bytes command; std::getline(commands, command, ';');)
      check_command(world, row, command, is_one_group);
  }
}

TEST_CASE("limits: a command is refused for another reason, its transaction is discarded", "[region]") {
  FilledWorld world(GENERATE(0, 1));
  for (const Bytes& command :
       std::vector<Bytes>{"SET " + Bytes(70'000, 'k') + " v", "PUBLISH " + Bytes(2'000, 'c') + " v",
                          "SRANDMEMBER set -2000000", "HRANDFIELD hash -2000000 WITHVALUES",
                          "XADD copy 99999999999999-99999999999999 f v",
                          "SET copy -1e40; INCRBYFLOAT copy 1e40; INCRBYFLOAT copy 1e-9",
                          "EVAL redis.call('INFO') 0", "EVAL redis.pcall('MIGRATE') 1 copy",
                          "EVAL string.rep('x',2^30) 1 copy", "EVAL coroutine.create(type) 1 copy",
                          "EVAL redis.call('SELECT',2)pcall(redis.call,'SET','copy',1) 1 text"}) {
    INFO(command.substr(0, 80));
    CHECK_THAT(world.run(command + FilledWorld::kDelete), Catch::StartsWith("-EXECABORT"));
    CHECK(world.content() == world.filled);
  }
}

TEST_CASE("limits: an error is one of Redis or of the script itself, the transaction goes on", "[region]") {
  FilledWorld world(GENERATE(0, 1));
  for (const Bytes command :
       {"INCR text", "SUNIONSTORE copy list", "LSET list 9 x", "RENAME copy new",
        "XGROUP CREATE stream group 0", "EVALSHA 0 1 text", "EVAL redis.call('LLEN','text') 1 text",
        "EVAL redis.pcall('INFO')error() 1 text", "EVAL return{err='TOOLARGE\\32job'} 1 copy",
        "EVAL error({err='BUSY\\32job'}) 1 text"}) {
    INFO(command);
    CHECK_THAT(world.run(command + FilledWorld::kDelete),
               Catch::StartsWith("*2\r\n-") && Catch::EndsWith(":6\r\n"));
    world.fill();
  }
}

TEST_CASE("limits: a command outside MULTI is refused after its first write, nothing is done", "[region]") {
  FilledWorld world(GENERATE(0, 1));
  const LoweredLimit lowered(SizeLimit::changed_list_items, 1);
  for (const Words& words :
       commands_in("RENAME list hash; COPY list hash REPLACE; SORT list ALPHA STORE hash; EVAL "
                   "redis.pcall('RPUSH','{list}2',1,2)redis.call('DEL','list') 1 list")) {
    CHECK_THAT(world.ask(world.client, words), Catch::StartsWith("-TOOLARGE"));
    CHECK(world.content() == world.filled);
  }
}

TEST_CASE("limits: a refused transaction is part of a pipeline, only that transaction is discarded",
          "[region]") {
  FilledWorld world(1);
  for (const Words& words : commands_in("MULTI; INCR n; EXEC; MULTI; INCR n; EXEC; MULTI; INCR n; SETRANGE "
                                        "text 600000000 x; EXEC; SETRANGE text 600000000 x; INCR n"))
    world.client.send(words);
  CHECK_THAT(world.reply(world.client), Catch::Contains(kDiscarded) && Catch::EndsWith(":3\r\n"));
}

TEST_CASE("limits: one of many concurrent scripts is refused, the later ones do not run", "[region]") {
  FilledWorld world(0);
  Bytes scripts = "EVAL redis.call('SETRANGE','copy',6e8,1) 1 copy; EVAL redis.call('DEL','text') 1 text";
  for (int key = 0; key < 70; ++key) scripts += "; EVAL return 1 " + std::to_string(key);
  CHECK_THAT(world.run(scripts), Catch::StartsWith(kDiscarded));
  CHECK(world.content() == world.filled);
}

TEST_CASE("limits: one of several updates is too large, nothing is done", "[region]") {
  FilledWorld world(0);
  const Bytes large(9'999, 'v');
  world.ask(world.client, {"SET", "large", large});
  const Bytes before = world.content();
  Bytes sets = "SET copy " + large;
  for (int key = 0; key < 70; ++key) sets += "; SET " + std::to_string(key) + " v";
  const LoweredLimit lowered(SizeLimit::update_bytes, 5'000);
  for (const Bytes& transaction : {Bytes("COPY large copy; DEL text; EXPIRE copy 99"), sets}) {
    CHECK_THAT(world.run(transaction), Catch::StartsWith(Bytes(kDiscarded) + "TOOLARGE"));
    CHECK(world.content() == before);
  }
}

TEST_CASE("limits: a flush follows or precedes a refused command, only the former is discarded", "[region]") {
  FilledWorld world(0);
  const LoweredLimit lowered(SizeLimit::taken_items, 2);
  CHECK_THAT(world.run("SPOP set 3; FLUSHDB; SADD set x"), Catch::StartsWith(kDiscarded));
  CHECK(world.content() == world.filled);
  CHECK(world.run("FLUSHDB; SPOP set 3; DEL text; SADD set x") == "*4\r\n+OK\r\n*0\r\n:0\r\n:1\r\n");
}

TEST_CASE("limits: FLUSHALL precedes a write to a large whole database, all or nothing is flushed",
          "[region]") {
  FilledWorld world(1);
  const LoweredLimit lowered(SizeLimit::draft_keys, 3);
  CHECK_THAT(world.run("GET text; FLUSHALL; SET new v"), Catch::StartsWith(kDiscarded));
  world.ask(world.client, {"WATCH", "text"});
  CHECK(world.run("FLUSHALL; SET new v") == "*2\r\n+OK\r\n+OK\r\n");
  CHECK(world.ask(world.client, {"DBSIZE"}) == ":1\r\n");
  world.ask(world.client, {"MSET", "a", "1", "b", "2"});
  world.ask(world.client, {"MSET", "c", "3", "d", "4"});
  CHECK(world.run("SELECT 1; FLUSHALL; DBSIZE") == "*3\r\n+OK\r\n+OK\r\n:0\r\n");
}

}  // namespace atolldb::testing::limit_tests
