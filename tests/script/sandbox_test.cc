// A script can neither stall a node nor see what is not its own.

#include <catch2/catch.hpp>

#include "crdt/types/sets/sets.h"
#include "region/resp/dispatch/command.h"
#include "tests/script/costly.h"
#include "tests/script/rig.h"

using namespace atolldb;
using Catch::Contains;
using Catch::StartsWith;
using testing::ScriptRig;

TEST_CASE("sandbox: a script would never end, it is told so and has written nothing", "[script]") {
  ScriptRig rig;
  const char* script =
      GENERATE(from_range(std::begin(testing::kEndlessScripts), std::end(testing::kEndlessScripts)));
  INFO(script);
  rig.slice = GENERATE(uint64_t{1'000}, UINT64_MAX);
  const bool returns_cycle =
      BytesView(script).ends_with("t, t return t") || BytesView(script).ends_with("{t, t} return t");
  CHECK_THAT(rig.run(script),
             StartsWith(returns_cycle ? "-TOOLARGE the script's reply"
                                      : "-TOOLARGE the script has used up its 100000 steps"));
  CHECK(rig.site.rows.rows.empty());
  CHECK(rig.run("return 1") == ":1\r\n");
}

TEST_CASE("sandbox: two scripts pause where Lua cannot yield, each goes on with its own state", "[script]") {
  const Bytes call = GENERATE("pcall(f)", "xpcall(error, f)", "table.sort({1, 2}, f)",
                              "string.gsub('a', 'a', f)", "local _ = setmetatable({}, {__index = f}).x",
                              "for _ in f do end", "pcall(function() f() error() end)");
  INFO(call);
  script::LuaInterpreter interpreter;
  const auto begin = [&](const Bytes& step) {
    return interpreter.begin_script({.op = region::Op::script_alone,
                                     .value = "local n = 0 string.step = tonumber(ARGV[1]) local function "
                                              "f() for i = 1, 1e4 do n = n + string.step end end " +
                                              call + " return n",
                                     .args = {step}},
                                    {});
  };
  const auto resume = [](region::Interpreter::Running& running, uint64_t steps) {
    return running.resume(steps).value_or(region::Interpreter::Ran{"paused"}).reply;
  };
  const auto first = begin("1"), second = begin("2");
  for (int i = 0; i < 5; ++i) {
    CHECK(resume(*first, 5'000) == "paused");
    CHECK(resume(*second, 5'000) == "paused");
    CHECK(resume(*begin("3"), 9'000) == "paused");  // This run is abandoned.
  }
  CHECK(resume(*first, UINT64_MAX) == ":10000\r\n");
  CHECK(resume(*second, UINT64_MAX) == ":20000\r\n");
}

TEST_CASE("sandbox: a script wants gigabytes or a long loop that cannot pause, it fails early", "[script]") {
  ScriptRig rig(region::kScriptStepsDefault);
  const Bytes script =
      GENERATE("table.concat(t, '', -2e7, 0)", "table.insert({}, -1e8, 1)", "string.rep('', 9e8)",
               "redis.call('rpush', KEYS[1], unpack(t))", "for i = 1, 300 do t[i] = s .. i end",
               "redis.call('sadd', KEYS[1], s:sub(1, 9e3)) redis.call('srandmember', KEYS[1], -1e5)");
  INFO(script);
  CHECK_THAT(
      rig.run("local s, t = ARGV[1], {} for i = 1, 300 do t[i] = s end " + script, {Bytes(1U << 20, 'x')}),
      StartsWith("-TOOLARGE the script has used up its"));
}

TEST_CASE("sandbox: a script overwrites its own fields, only growth counts as memory", "[script]") {
  ScriptRig rig(region::kScriptStepsDefault);
  const auto memory_of = [&](const Bytes& field) {
    region::GroupDraft draft(rig.site.replica, "k", {{rig.site.actor, 1}, {}});
    const Bytes hset = "redis.call('hset', KEYS[1], " + field;
    region::ScriptRun run(
        draft, rig.interpreter,
        {.op = region::Op::script,
         .key = Key("k"),
         .value = "for i = 1, 100 do " + hset + ", 1) " + hset + ", ARGV[1]) end while true do end",
         .args = {Bytes(10'000, 'x')}},
        0);
    uint64_t steps = 3'000'000;
    REQUIRE_FALSE(run.resume(steps));
    return run.memory_bytes();
  };
  CHECK(memory_of("i") > 1'000'000);
  CHECK(memory_of("'same'") < 100'000);
}

TEST_CASE("sandbox: the table of all strings grows in slices, equal strings stay the same key", "[script]") {
  ScriptRig rig(region::kScriptStepsDefault);
  rig.slice = 100'000;
  CHECK(rig.run("local t, n = {}, 0 for i = 1, 4e4 do t['k' .. i] = i end "
                "for i = 1, 4e4 do if t['k' .. i] == i then n = n + 1 end end return n") == ":40000\r\n");
}

TEST_CASE("sandbox: more steps are set, a longer script ends well", "[script]") {
  const char* script = "local t = {} for i = 1, 1e5 do t[i] = tostring(i) end return #t";
  CHECK_THAT(ScriptRig().run(script), StartsWith("-TOOLARGE"));
  CHECK(ScriptRig(50'000'000).run(script) == ":100000\r\n");
}

TEST_CASE("sandbox: a large argument is stored as by a plain command, and buys no more than that",
          "[script]") {
  ScriptRig rig;
  const Bytes value(16u << 20, 'v');
  CHECK(rig.run("return redis.call('exists', KEYS[1]) < 1 and redis.call('setex', KEYS[1], 9, ARGV[1])",
                {value}) == "+OK\r\n");
  CHECK(rig.site.get("k") == value);
  CHECK_THAT(rig.run("return #redis.call('get', KEYS[1])"), StartsWith("-TOOLARGE"));
  CHECK_THAT(rig.run("local s = ARGV[1] return #(s .. s .. s .. s .. s)", {value}), StartsWith("-TOOLARGE"));
  CHECK_THAT(rig.run("for i = 1, 2e5 do end", {value}), StartsWith("-TOOLARGE"));
}

TEST_CASE("sandbox: a reply would not fit a frame, the script is told so and has written nothing",
          "[script]") {
  ScriptRig rig;
  const Bytes value(9u << 20, 'v');
  CHECK(rig.run("return {ARGV[1], ARGV[1]}", {value}).size() > 2 * value.size());
  CHECK_THAT(rig.run("redis.call('set', KEYS[1], 1) return {ARGV[1], ARGV[1], ARGV[1]}", {value}),
             StartsWith("-TOOLARGE the script's reply is larger than 24 MiB"));
  CHECK(rig.site.rows.rows.empty());
}

TEST_CASE("sandbox: a small question about a large key fits the budget", "[script]") {
  ScriptRig rig;
  SECTION("a set") {
    for (int i = 0; i < 3'000; ++i) rig.site.sadd("k", {std::to_string(i)});
    CHECK(rig.run("redis.call('sadd', KEYS[1], 'a', '1') redis.call('srem', KEYS[1], '2', '3') local n = 0 "
                  "for i = 1, 50 do n = redis.call('scard', KEYS[1]) end return n") == ":2999\r\n");
    CHECK(rig.run("return #redis.call('sscan', KEYS[1], 0, 'count', 10)[2]") == ":10\r\n");
    CHECK(rig.run("return #redis.call('sscan', KEYS[1], 0)[2]") == ":100\r\n");
  }
  SECTION("a map") {
    for (int i = 0; i < 3'000; ++i) rig.site.hset("k", {{std::to_string(i), "v"}});
    CHECK(rig.run("redis.call('hincrby', KEYS[1], 'n', 1) return redis.call('hlen', KEYS[1])") ==
          ":3001\r\n");
    CHECK(rig.run("return #redis.call('hscan', KEYS[1], 0, 'count', 10)[2]") == ":20\r\n");
    CHECK(rig.run("return #redis.call('hrandfield', KEYS[1], 3)") == ":3\r\n");
  }
  SECTION("a string") {
    rig.site.set("k", Bytes(4u << 20, 'v'));
    CHECK(rig.run("local c, k = redis.call, KEYS[1] return {c('expire', k, 60), c('ttl', k), c('strlen', k), "
                  "c('persist', k)}") == "*4\r\n:1\r\n:60\r\n:4194304\r\n:1\r\n");
    CHECK_THAT(rig.run("for i = 1, 7 do redis.call('expire', KEYS[1], i) end"), StartsWith("-TOOLARGE"));
  }
}

TEST_CASE("sandbox: a small collection is scanned in one call, whatever COUNT says", "[script]") {
  ScriptRig rig;
  for (int i = 0; i < 300; ++i) rig.site.sadd("k", {std::to_string(i)});
  CHECK(rig.run("return #redis.call('sscan', KEYS[1], 0, 'count', 10)[2]") == ":300\r\n");
}

TEST_CASE("sandbox: a large set is read up to the budget only, and deleted whole", "[script]") {
  ScriptRig rig;
  for (int i = 0; i < 5'000; ++i) rig.site.sadd("k", {std::to_string(i)});
  const uint64_t before = rig.site.rows.visited;
  CHECK_THAT(rig.run("return #redis.call('smembers', KEYS[1])"), StartsWith("-TOOLARGE"));
  CHECK(rig.site.rows.visited - before < 2'000);
  CHECK(rig.run("redis.call('del', KEYS[1]) redis.call('sadd', KEYS[1], 'a') return redis.call('scard', "
                "KEYS[1])") == ":1\r\n");
  CHECK(*crdt::sets::count(rig.site.replica, "k") == 1);
}

TEST_CASE("sandbox: a map has many removed or expired fields, a short script works and a loop ends",
          "[script]") {
  ScriptRig rig;
  const bool expired = GENERATE(false, true);
  for (int i = 0; i < 5'000; ++i) {
    rig.site.hadd("k", std::to_string(i), 1);
    if (!expired) rig.site.hdel("k", {std::to_string(i)});  // the baseline stays while a region is away
  }
  if (expired) rig.site.expire("k", rig.now_ms - 1);
  CHECK(rig.run("redis.call('hincrby', KEYS[1], 'f', 1) redis.call('expire', KEYS[1], 9) "
                "return redis.call('hlen', KEYS[1])") == ":1\r\n");
  CHECK(rig.run("return redis.call('hlen', KEYS[1])") == ":1\r\n");
  const uint64_t before = rig.site.rows.visited;
  CHECK_THAT(rig.run("while true do redis.call('hlen', KEYS[1]) end"), StartsWith("-TOOLARGE"));
  CHECK(rig.site.rows.visited - before < 100'000);
}

TEST_CASE("sandbox: a map has expired, a script fills its new life", "[script]") {
  const int fields = GENERATE(60, 5'000);
  // A field that the TTL had not seen expires with the map, unless the TTL's anchor was overwritten.
  const Bytes unseen = GENERATE("none", "expires", "survives");
  CAPTURE(fields, unseen);
  ScriptRig rig;
  for (int i = 0; i < fields; ++i) rig.site.hadd("k", std::to_string(i), 1);
  rig.site.expire("k", rig.now_ms - 1);
  if (unseen != "none") rig.site.take(crdt::Site(2).hset("k", {{"unseen", "1"}}));
  for (int i = 0; i < fields && unseen == "survives"; ++i)
    rig.site.dated(crdt::maps::set(rig.site.replica, "k", {{std::to_string(i), "1"}}, rig.site.dot(), {}),
                   rig.now_ms - 1);
  for (int round = 1; round <= 3; ++round)
    CHECK(rig.run("for i = 1, 20 do redis.call('hset', KEYS[1], ARGV[1] .. ':' .. i, redis.call('hlen', "
                  "KEYS[1])) end "
                  "return redis.call('hlen', KEYS[1])",
                  {std::to_string(round)}) ==
          ":" + std::to_string(20 * round + (unseen == "survives" ? 1 : 0)) + "\r\n");
}

TEST_CASE("sandbox: nothing leads to files, the network, bytecode or the process", "[script]") {
  ScriptRig rig;
  for (const Bytes name : {"io", "package", "require", "module", "debug", "dofile", "loadfile", "load",
                           "print", "coroutine", "newproxy", "getfenv", "setfenv"})
    CHECK_THAT(rig.run("return " + name), Contains("nonexistent global variable '" + name + "'"));
  CHECK(rig.text("return next(os) .. tostring(next(os, 'clock'))") == "clocknil");
  CHECK(rig.text("return select(2, loadstring(string.dump(function() end)))") ==
        "found bytecode, expected script source");
  CHECK_THAT(rig.run("\x1bLuaQ"), Contains("found bytecode"));
  CHECK(rig.run("return loadstring('return 7')()") == ":7\r\n");
  CHECK_THAT(rig.text("return tostring({}) .. tostring(tostring)"), !Contains("0x"));
}

TEST_CASE("sandbox: a script changes all that it can reach, the next one finds none of it", "[script]") {
  ScriptRig rig;
  CHECK(
      rig.run(
          "string.left = ARGV[1] table.insert = nil getmetatable('').__index = {} cjson.encode_max_depth(1) "
          "KEYS.left = 1 table.getn = nil math.randomseed(1) redis.setresp(3) redis.call('select', 5) return "
          "1",
          {"secret"}) == ":1\r\n");
  CHECK(rig.text("local t = {} table.insert(t, ('x'):upper()) return tostring(string.left) .. "
                 "tostring(KEYS.left) .. "
                 "#ARGV .. cjson.encode({t}) .. tostring(redis.call('get', KEYS[1]))") ==
        "nilnil0[[\"X\"]]false");
  CHECK(rig.text("return tostring(math.random())") != rig.text("return tostring(math.random())"));
  for (const char* script :
       {"x = 1", "redis = nil", "redis.call = nil", "rawset(_G, 'x', 1)", "setmetatable(cjson, {})",
        "table.insert(bit, 1)", "getmetatable(_G).__index = nil"})
    CHECK_THAT(rig.run(script), Contains("Attempt to modify a readonly table"));
}

TEST_CASE("sandbox: a command names another key, nothing of it is done", "[script]") {
  ScriptRig rig;
  rig.site.set("k", "mine");
  rig.site.set("k2", "theirs");
  for (const Bytes words :
       {"'get', KEYS[1] .. '2'", "'del', KEYS[1], 'k2'", "'mset', KEYS[1], 1, 'k2', 2",
        "'sintercard', 2, KEYS[1], 'k2'", "'object', 'encoding', 'k2'", "'smove', KEYS[1], 'k2', 1"})
    CHECK_THAT(rig.run("return redis.pcall(" + words + ")"),
               StartsWith("-NOTOFFERED Script attempted to access the key 'k2'"));
  CHECK_THAT(rig.run("redis.call('select', 1) return redis.call('get', KEYS[1])"), Contains("has not named"));
  for (const Bytes words :
       {"'keys', '*'", "'flushall'", "'scan', 0", "'info'", "'auth', 'x'", "'multi'", "'randomkey'",
        "'eval', 'return 1', 1, KEYS[1]", "'script', 'flush'", "'atoll.conflicts'",
        "'atoll.siblings', KEYS[1]", "'sunionstore', KEYS[1], KEYS[1]"})
    CHECK_THAT(rig.run("return redis.call(" + words + ")"),
               StartsWith("-NOTOFFERED This Redis command is not allowed"));
  CHECK_THAT(rig.run("return redis.call('pfdebug', KEYS[1], 'a')"), StartsWith("-NOTOFFERED"));
  CHECK(rig.site.get("k") == "mine");
  CHECK(rig.site.get("k2") == "theirs");
}

TEST_CASE("sandbox: every command with any words, a script gets a reply and reads only with EVAL_RO",
          "[script]") {
  ScriptRig rig;
  const char* kWords[] = {"k",  "k",  "k",   "k2",    "0",    "1",        "2", "-1",
                          "nx", "ex", "get", "match", "help", "encoding", ""};
  Prng random(1);
  for (const resp::Command& command : resp::all_commands())
    for (int i = 0; i < 200; ++i) {
      std::vector<Bytes> words{command.name};
      for (uint64_t left = random.below(6); left > 0; --left)
        words.emplace_back(kWords[random.below(std::size(kWords))]);
      const bool read_only = random.chance(1, 3);
      const uint64_t before = rig.site.counter;
      const Bytes reply = rig.run("return redis.pcall(unpack(ARGV))", words,
                                  read_only ? region::Op::script_read : region::Op::script);
      REQUIRE(reply.ends_with("\r\n"));
      REQUIRE((!read_only || rig.site.counter == before));
    }
  CHECK(rig.site.counter > 10);
  CHECK(rig.site.replica.type("k2") == crdt::Type::none);
}

TEST_CASE("scripts: an error that ends one drops its writes, an error that it returns keeps them",
          "[script]") {
  ScriptRig rig;
  CHECK_THAT(rig.run("redis.call('set', KEYS[1], 'a')\nredis.call('incr', KEYS[1])"),
             StartsWith("-ERR value is not an integer") && Contains("on @user_script:2."));
  CHECK_THAT(rig.run("redis.call('set', KEYS[1], 'a') error('a\\r\\nb')"),
             StartsWith("-ERR user_script:1: a  b script: "));
  CHECK(rig.site.rows.rows.empty());
  CHECK(rig.run("redis.call('set', KEYS[1], 'a') return redis.error_reply('MINE no')") == "-MINE no\r\n");
  CHECK(rig.site.get("k") == "a");
}

TEST_CASE("scripts: time stands still at the update's stamp", "[script]") {
  ScriptRig rig;
  rig.now_ms = 1'234'567;
  CHECK(rig.text("redis.call('set', KEYS[1], 1, 'px', 1) for i = 1, 1e4 do end "
                 "return redis.call('pttl', KEYS[1]) .. ' ' .. table.concat(redis.call('time'), ' ')") ==
        "1 1234 567000");
}
