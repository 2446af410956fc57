// Scripts and transaction requests on several keys of a group, from the Redis port down to the replicas.

#include "region/request/request_transaction.h"
#include "tests/region/transaction_world.h"
#include "tests/resp/abilities.h"

using namespace atolldb;
using namespace atolldb::testing;
using Catch::StartsWith;

namespace {
struct ScriptGroups : TransactionWorld {
  explicit ScriptGroups(const Bytes& database, size_t rows_at_once = region::ClearSteps().at_once_max)
      : TransactionWorld(WorldOptions{.regions = 1,
                                      .by_slots = true,
                                      .memtable_bytes = 64U << 20,
                                      .clears = {.at_once_max = rows_at_once}}) {
    say({"SELECT", database});
  }
  Bytes say(const Words& words) { return ask(client, words); }
  Bytes eval(const Bytes& text, const Words& keys = {}) {
    Words words{"EVAL", "local call = redis.call " + text, std::to_string(keys.size())};
    words.insert(words.end(), keys.begin(), keys.end());
    return say(words);
  }

  RedisClient& client = connect(other);
};

std::shared_ptr<region::Access> access_by_prefix() {
  region::SecretNumbers numbers;
  std::vector<region::User> users{
      {.name = "default", .write = {{"w:", true}}, .read = {{"r:", true}}, .secrets = {region::kNoSecret}}};
  return std::make_shared<region::Access>(std::move(users), true, "", numbers);
}

region::Request group_transaction(const Bytes& key, const Bytes& commands) {
  region::Request request{
      .op = region::Op::transaction, .key = Key(key, 1), .value = commands, .args = {"", ""}};
  region::use_group(request, {});
  return request;
}
}  // namespace

TEST_CASE("script groups: keys share a tag, a script uses them all and no others", "[region]") {
  ScriptGroups at("0");
  CHECK(at.eval("call('MSET', KEYS[2], 1, KEYS[3], 2, KEYS[2] .. 'x', 3) return #KEYS",
                {"", "{t}a", "{t}b"}) == ":3\r\n");
  CHECK(at.eval("return table.concat(call('MGET', '{t}a', '{t}b', '{t}ax'))", {""}) == "$3\r\n123\r\n");
  const auto names_remedies = Catch::Matches("-CROSSSLOT .*hash tag.*/1.*\r\n");
  CHECK_THAT(at.eval("call('DEL', KEYS[1]) call('GET', KEYS[2])", {"{t}a", "b"}), names_remedies);
  CHECK_THAT(at.eval("call('DEL', '{t}a', '{t}b') call('GET', 'other')"), names_remedies);
  CHECK_THAT(at.eval("return redis.pcall('DEL', '{t}a', 'other')", {"t"}), names_remedies);
  CHECK_THAT(at.eval("call('SELECT', 2) call('DEL', '{t}a')", {"t"}), names_remedies);
  CHECK_THAT(at.eval("return call('KEYS', '*')", {"t"}), StartsWith("-CROSSSLOT "));
  CHECK(at.eval("return call('EXISTS', '{t}a', '{t}b')", {"t"}) == ":2\r\n");
  CHECK_THAT(at.eval("call('SET', 'atoll:topology:{t}', 1)", {"t"}), StartsWith("-NOPERM "));
  CHECK_THAT(at.eval("call('GET', '{t}' .. string.rep('x', 70000))", {"t"}), StartsWith("-TOOLARGE "));
}

TEST_CASE("script groups: a script tries to delete a key of another group, it can handle the refusal",
          "[region]") {
  ScriptGroups at("0");
  at.say({"SET", "other", "1"});
  const auto after_write = [&](const Bytes& text) { return at.eval("call('INCR', KEYS[1]) " + text, {"n"}); };
  for (const Bytes command : {"DEL", "UNLINK"})
    CHECK_THAT(after_write("local ok, why = pcall(call, '" + command + "', 'other') return ok or why"),
               Catch::Matches("\\$[0-9]+\r\nCROSSSLOT .*\r\n"));
  for (const Bytes text :
       {"pcall(call, 'GET', 'other')", "pcall(call, 'SET', 'other', 2)",
        "pcall(function() call('DEL', 'other') end)", "pcall(function() return call('DEL', 'other') end)",
        "pcall(redis.pcall, 'DEL', 'other')", "pcall(call, 'DEL', KEYS[1], 'other')",
        "pcall(table.sort, {'other', 'DEL'}, call)", "call('SELECT', 2) pcall(call, 'DEL', 'other')"})
    CHECK_THAT(after_write(text), StartsWith("-CROSSSLOT "));
  CHECK_THAT(at.eval("call('INCR', KEYS[1]) pcall(call, 'DEL', KEYS[2])", {"n", "other"}),
             StartsWith("-CROSSSLOT "));
  CHECK_THAT(at.exec(at.client,
                     {{"EVAL", "redis.call('GET', KEYS[1]) pcall(redis.call, 'DEL', 'other') error('own')",
                       "1", "n"}}),
             StartsWith("*1\r\n-ERR "));
  CHECK(at.say({"MGET", "n", "other"}) == "*2\r\n$1\r\n2\r\n$1\r\n1\r\n");
  // A first key still moves the script to its group.
  CHECK(at.eval("return select(2, pcall(call, 'DEL', 'other'))", {"n"}) == ":1\r\n");
}

TEST_CASE("script groups: a script names several groups and uses one, it runs once and in order",
          "[region]") {
  ScriptGroups at("0");
  const Words first{"EVAL", "return redis.call('INCRBY', KEYS[1], KEYS[2])", "2", "n", "4"};
  at.client.send({"SET", "n", "1"});
  at.client.send(first);
  at.client.send({"EVAL", "return redis.call('INCRBY', KEYS[2], KEYS[1])", "2", "10", "n"});
  CHECK(at.say({"INCR", "n"}) == "+OK\r\n:5\r\n:15\r\n:16\r\n");
  CHECK(at.exec(at.client, {first}) == "*1\r\n:20\r\n");
  CHECK(at.exec(at.client, {first, {"INCR", "4"}, {"INCR", "n"}}) == "*3\r\n:24\r\n:1\r\n:25\r\n");
  CHECK(at.eval("return #KEYS", {"a", "b"}) == ":2\r\n");
  resp::set_ability(at.client.node(), resp::Ability::format_15, false);
  CHECK_THAT(at.say(first), StartsWith("-CROSSSLOT "));
}

TEST_CASE("script groups: a script has no key, it moves to its first key in the pipeline's order",
          "[region]") {
  ScriptGroups at("1");
  at.client.send({"SET", "n", "1"});
  at.client.send(
      {"EVAL", "pcall(redis.call, 'INCR', 'm') return redis.call('INCRBY', 'n', ARGV[1])", "0", "4"});
  CHECK(at.say({"INCR", "n"}) == "+OK\r\n:5\r\n:6\r\n");
  CHECK(at.eval("call('SELECT', 2) return call('INCR', 'n')") == ":1\r\n");
  CHECK(at.say({"EVAL_RO", "return redis.call('GET', 'm')", "0"}) == "$1\r\n1\r\n");
  CHECK(at.exec(at.client, {{"EVAL", "return redis.call('INCR', 'n')", "0"}}) == "*1\r\n:7\r\n");
}

TEST_CASE("script groups: commands combine keys, they see the script's writes", "[region]") {
  ScriptGroups at("1", GENERATE(1, 1000));
  CHECK(at.eval("call('SADD', 'a', 1, 2, 3) call('SMOVE', 'a', 'b', 3) call('ZADD', 'z', 5, 3) "
                "return {call('SUNIONSTORE', 'c', 'a', 'b'), call('ZINTERSTORE', 'y', 2, 'z', 'c'), "
                "tonumber(call('ZSCORE', 'y', 3)), call('BLPOP', 'p', 'q', 0)}") ==
        "*4\r\n:3\r\n:1\r\n:6\r\n$-1\r\n");
  CHECK(at.eval("call('EXPIRE', 'a', 100) call('HINCRBY', 'h', 'f', 2) call('DEL', 'c') return 1", {"k"}) ==
        ":1\r\n");
  CHECK(at.say({"TTL", "a"}) == ":100\r\n");
  CHECK(at.say({"HINCRBY", "h", "f", "1"}) == ":3\r\n");
  CHECK_THAT(at.eval("call('FLUSHDB') call('SET', 'x', 1) error('no')"), StartsWith("-ERR "));
  CHECK(at.say({"DBSIZE"}) == ":5\r\n");
}

TEST_CASE("script groups: a script lists the database, it sees its own writes on every page", "[region]") {
  ScriptGroups at("1");
  CHECK(at.eval("for i = 1, 1200 do call('SET', i, i) end return call('DBSIZE')") == ":1200\r\n");
  CHECK(at.eval("for i = 1, 600 do call('DEL', i) call('SADD', 's' .. i, 1) call('GET', 600 + i) end "
                "local cursor, sets = '0', 0 repeat local page = call('SCAN', cursor, 'TYPE', 'set') "
                "cursor, sets = page[1], sets + #page[2] until cursor == '0' "
                "return {sets, #call('KEYS', '*'), #call('SCAN', 2^48 - 1)[2]}") ==
        "*3\r\n:600\r\n:1200\r\n:0\r\n");
  CHECK(at.eval("call('SET', 'new', 1) call('FLUSHDB') call('SET', 'last', 1) return call('RANDOMKEY')") ==
        "$4\r\nlast\r\n");
  CHECK(at.say({"DBSIZE"}) == ":1\r\n");
}

TEST_CASE("script groups: a user has rights by prefix, each computed key is checked", "[region]") {
  ScriptGroups at("1");
  at.eval("call('MSET', 'r:a', 7, 'secret', 8)");
  at.client.node().access = access_by_prefix();
  CHECK(at.eval("call('SET', 'w:a', call('GET', 'r:a')) return #call('KEYS', '*')") == ":2\r\n");
  for (const char* text : {"call('GET', 'secret')", "call('DEL', 'w:a', 'r:a')", "call('FLUSHDB')"}) {
    CHECK_THAT(at.eval(text, {"w:a"}), StartsWith("-NOPERM "));
    CHECK_THAT(at.eval(text), StartsWith("-NOPERM "));
  }
  // A request at another port claims all rights.
  const auto access = access_by_prefix();
  region::Request claiming =
      group_transaction("w:a", "EVAL \"return redis.call('GET','secret')\" 0\r\nDBSIZE\r\n");
  REQUIRE(access->admit({}, claiming));
  const std::vector<Bytes> replies = at.call(at.other, region::Request(claiming)).values;
  CHECK_THAT(replies.at(0), StartsWith("-NOPERM "));
  CHECK(replies.at(1) == ":2\r\n");
  claiming.value = "GET secret\r\n";
  CHECK(at.call(at.other, region::Request(claiming)).code == Errc::forbidden);
  region::declare_key(claiming, "secret");
  CHECK_FALSE(access->admit({}, claiming));
}

TEST_CASE("script groups: a script leaves its declared group, the user's rights still hold", "[region]") {
  ScriptGroups at("0");
  at.client.node().access = access_by_prefix();
  for (int call = 0; call < 2; ++call) {
    CHECK(at.eval("return call('EXISTS', 'r:a')", {"w:a"}) == ":0\r\n");
    for (const char* text : {"call('GET', 'secret')", "call('GET', 'r:a') call('SET', 'r:a', 1)"})
      CHECK_THAT(at.eval(text, {"w:a"}), StartsWith("-NOPERM "));
  }
}

TEST_CASE("script groups: a user has rules on commands, no coordinator ignores them", "[region]") {
  ScriptGroups at("1");
  region::SecretNumbers numbers;
  std::vector<region::User> users{
      {.name = "default", .write = {{"", true}}, .secrets = {region::kNoSecret}, .commands = "+@all -del"}};
  at.client.node().access = std::make_shared<region::Access>(std::move(users), true, "", numbers);
  CHECK(at.eval("return call('INCR', 'a') + #ARGV", {"a"}) == ":1\r\n");
  CHECK_THAT(at.eval("call('DEL', 'a')", {"a"}), StartsWith("-NOPERM "));
  resp::set_ability(at.client.node(), resp::Ability::format_15, false);
  CHECK_THAT(at.eval("return 1", {"a"}), StartsWith("-NOPERM "));
}

TEST_CASE("script groups: several keys are watched, only a change of one fails the transaction", "[region]") {
  ScriptGroups at("1");
  at.say({"SADD", "c", "member"});
  region::Request transaction = group_transaction("a", "INCR a\r\n");
  for (const Key& key : {Key("b", 1), Key("c", 1)})
    region::add_watch(transaction, key, at.call(at.other, {.op = region::Op::watch, .key = key}).value);
  const bool changes = GENERATE(false, true);
  at.eval(Bytes("call('INCR', 'd') call('GET', 'b') call('SADD', 'c', '") + (changes ? "new')" : "member')"),
          {"b"});
  const bool has_run = at.call(at.other, std::move(transaction)).found;
  CHECK(has_run == !changes);
}

TEST_CASE("script groups: a script pushes to two lists, the clients of both wake up", "[region]") {
  ScriptGroups at("0");
  RedisClient &first = at.connect(at.coordinator), &second = at.connect(at.other);
  first.send({"BLPOP", "{t}a", "0"});
  second.send({"BLPOP", "{t}b", "0"});
  at.run_until([&] { return first.pump() || second.pump(); }, Duration::millis(100));
  at.eval("call('RPUSH', '{t}a', 1) call('RPUSH', '{t}b', 2)", {"t"});
  CHECK(at.eval("return call('DEL', '{t}a', '{t}b')", {"t"}) == ":0\r\n");
  CHECK(at.reply(first) == "*2\r\n$4\r\n{t}a\r\n$1\r\n1\r\n");
  CHECK(at.reply(second) == "*2\r\n$4\r\n{t}b\r\n$1\r\n2\r\n");
}
