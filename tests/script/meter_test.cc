// Work that hides inside one instruction or library call is charged, and compiling is not charged to a run.

#include <bit>
#include <catch2/catch.hpp>
#include <cstdio>

#include "crdt/base/prng.h"
#include "region/script/compiled_scripts.h"
#include "tests/script/rig.h"

using namespace atolldb;
using Catch::StartsWith;
using testing::ScriptRig;

namespace {

Bytes repeated(BytesView piece, size_t times) {
  Bytes out;
  for (size_t i = 0; i < times; ++i) out += piece;
  return out;
}

// A script of at least `bytes` that consists of helper functions, as those of job queues do.
Bytes script_of_helpers(size_t bytes, BytesView result) {
  Bytes out = "local helpers = {}\n";
  for (int i = 0; out.size() < bytes; ++i)
    out += (i < 100 ? "local function f" : "function helpers.f") + std::to_string(i) +
           "(key, job, options)\n  if options.delay and options.delay > 0 or job == 'x" + std::to_string(i) +
           "' then\n    return redis.call('HSET', key .. ':' .. job, 'delay', options.delay)\n  end\nend\n";
  return out + "return " + Bytes(result);
}

}  // namespace

TEST_CASE("meter: the same instructions work on more data, the script runs out of steps", "[script]") {
  // Each script runs about equally many instructions for both values of n.
  const auto [text, cheap, costly] = GENERATE(table<Bytes, Bytes, Bytes>({
      {"local a = ('x'):rep(n) local b = a .. 'y' for i = 1, 2e3 do local _ = a < b end", "9", "2e4"},
      {"local a = ('\\0'):rep(n) local b = a .. 'y' for i = 1, 2e3 do local _ = a <= b end", "1", "99"},
      {"local a = ('x'):rep(n) for i = 1, 2e3 do local _ = a .. 'y' end", "9", "2e4"},
      {"local a = ('0'):rep(n) for i = 1, 2e3 do local _ = a + 1 end", "9", "999"},
      {"local a = '1' .. (' '):rep(n) for i = 1, 1e3 do local _ = -a end", "9", "999"},
      {"local a = 'nan(' .. ('a'):rep(n) for i = 1, 1e3 do tonumber(a) end", "9", "999"},
      {"local a = ('0'):rep(n) for i = 1, 500 do math.max(a, a) end", "9", "999"},
      {"local a = ('0'):rep(n) for i = 1, 500 do bit.bor(a, a) end", "9", "999"},
      {"local a = ('0'):rep(n) for i = 1, 500 do string.sub('abc', a) end", "9", "999"},
      {"for i = 1, 5e3 do local _ = n .. '' end", "7", "0.7"},
      {"for i = 1, 1e3 do math.fmod(n, 3) end", "7", "1e300"},
      {"local t = {} for i = 1, 600 do t[2^52 + 2^20 + i * (2^32 + n)] = 1 end", "1", "-1"},
      {"local t = {} for i = 1, 513 do t[2^52 + i * n] = 1 end", "1021", "1023"},
      {"local t = {} for i = 1, 99 do t[2^52 + 2^20 + i * (2^32 + n)] = 1 end local k = 2^52 + 2^20 "
       "for i = 1, 2e3 do local _ = t[k] end",
       "1", "-1"},
      {"local t = {} for i = 1, 1e3 do t[i] = i end for i = 1, 1e3 do t[i] = i > n or nil end "
       "for i = 1, 1e3 do next(t) end",
       "1", "999"},
      {"local t = {a = 1} for i = 1, n do t[i] = i end for i = 1, 2e3 do t[-i] = 1 t[-i] = nil end", "4",
       "1024"},
      {"local t = {} for i = 1, n do t = setmetatable({}, {__index = t}) end for i = 1, 2e3 do local _ = t.x "
       "end",
       "2", "90"},
      {"local function f(...) for i = 1, 2e3 do select('#', ...) end end f(unpack({}, 1, n))", "2", "999"},
      {"local function f(...) return ... end local function g(...) for i = 1, 1e3 do f(...) end end "
       "g(unpack({}, 1, n))",
       "2", "999"},
      {"loadstring('for i = 1, 1e4 do local a' .. (',a'):rep(n) .. ' end')()", "2", "190"},
      {"local function f(k) if k == 0 then error() end string.gsub('a', 'a', function() f(k - 1) end) end "
       "for i = 1, 5 do pcall(f, n) end",
       "2", "30"},
  }));
  INFO(text);
  ScriptRig rig;
  const Bytes script = "local n = tonumber(ARGV[1]) " + text + " return 1";
  CHECK(rig.run(script, {cheap}) == ":1\r\n");
  CHECK_THAT(rig.run(script, {costly}), StartsWith("-TOOLARGE the script has used up its 100000 steps"));
}

TEST_CASE("meter: one library call passes over long arguments many times, the script runs out of steps",
          "[script]") {
  ScriptRig rig;
  const Bytes zeros(200'000, '\0'), digits(200'000, '0');
  CHECK_THAT(rig.run("local a, b = ARGV[1], ARGV[2] table.sort({a, b, a, b})", {zeros + "a", zeros + "b"}),
             StartsWith("-TOOLARGE"));
  CHECK_THAT(rig.run("local a = ARGV[1] return bit.bor(a" + repeated(", a", 99) + ")", {digits}),
             StartsWith("-TOOLARGE"));
  CHECK(rig.run("return ARGV[1] < ARGV[2]", {digits + "a", digits + "b"}) == ":1\r\n");
}

TEST_CASE("meter: numbers and strings are converted and ordered as by the C library", "[script]") {
  ScriptRig rig;
  Prng random(1);
  std::vector<double> numbers{0.0, -0.0, 1e14, 1e14 - 1, -1e14, 1e15, 0.1, 1e-5, 5e-324, HUGE_VAL, -HUGE_VAL};
  for (int i = 0; i < 300; ++i) {
    numbers.push_back(std::bit_cast<double>(random.next() & ~(uint64_t{1} << 52)));  // never NaN
    numbers.push_back(static_cast<double>(random.next() >> random.below(64)));
  }
  for (const double number : numbers) {
    char exact[32], shown[32];
    std::snprintf(exact, sizeof exact, "%.17g", number);
    std::snprintf(shown, sizeof shown, "%.14g", number);
    REQUIRE(rig.text("return tonumber(ARGV[1]) .. ''", {exact}) == shown);
    REQUIRE(rig.text("return redis.call('echo', tonumber(ARGV[1]))", {exact}) == exact);
  }
  CHECK(rig.text("return ' 12 ' + '0x10' + '1e2' .. tostring(tonumber('12a')) .. tostring(tonumber(''))") ==
        "128nilnil");
  for (int i = 0; i < 300; ++i) {
    const Bytes same(random.below(2) * 250 + random.below(9), 'x');
    Bytes left = same, right = same;
    for (Bytes* text : {&left, &right})
      for (uint64_t more = random.below(4); more > 0; --more) *text += "\0a\xff"[random.below(3)];
    REQUIRE(rig.text("return tostring(ARGV[1] < ARGV[2])", {left, right}) ==
            (left < right ? "true" : "false"));
  }
}

TEST_CASE("meter: long strings differ in a few bytes, they stay cheap and equal ones are the same key",
          "[script]") {
  CHECK(ScriptRig().run("local s, t, n = ('x'):rep(150), {}, 0 for i = 1000, 1499 do t[i .. s] = i end "
                        "for i = 1000, 1499 do if t[i .. s] == i then n = n + 1 end end return n") ==
        ":500\r\n");
}

TEST_CASE("compiling: a script of up to 64 KiB runs, and is compiled once", "[script]") {
  ScriptRig rig;
  const Bytes script = script_of_helpers(GENERATE(26'000, 40'000, 65'000), "type(f99)");
  CHECK(rig.text(script) == "function");
  CHECK(rig.steps > testing::kFewSteps);
  CHECK(rig.text(script) == "function");
  CHECK(rig.steps < testing::kFewSteps / 5);
}

TEST_CASE("compiling: a script of 1 MiB runs, and displaces no short script", "[script]") {
  ScriptRig rig(50 * testing::kFewSteps);
  const Bytes short_script = script_of_helpers(26'000, "type(f99)");
  CHECK(rig.text(short_script) == "function");
  CHECK(rig.text(script_of_helpers(region::kScriptBytesMax - 300, "type(f99)")) == "function");
  CHECK(rig.text(short_script) == "function");
  CHECK(rig.steps < testing::kFewSteps / 5);
}

TEST_CASE("compiling: a script has many functions, its image omits the compiler's garbage", "[script]") {
  ScriptRig rig;
  const size_t empty = rig.interpreter.state_bytes();
  const Bytes function = "f = function(t) " + repeated("t.n = t.n + 1 ", 44) + "return t.n end ";
  CHECK(rig.text("local f " + repeated(function, 200) + "return tostring(f({n = 0}))") == "44");
  CHECK(rig.interpreter.state_bytes() - empty < 700'000);
}

TEST_CASE("compiling: a script is cached or not, the same steps are left to its run", "[script]") {
  const Bytes script = script_of_helpers(2'000, "(function() for i = 1, ARGV[1] do end end)()");
  ScriptRig cached;
  uint64_t most = 0;
  for (uint64_t more = 1 << 16; more > 0; more /= 2)
    if (cached.run(script, {std::to_string(most + more)}) == "$-1\r\n") most += more;
  CHECK(ScriptRig().run(script, {std::to_string(most)}) == "$-1\r\n");
  CHECK_THAT(ScriptRig().run(script, {std::to_string(most + 1)}), StartsWith("-TOOLARGE"));
}

TEST_CASE("compiling: ever new scripts come, the cache stays bounded and the first one still runs",
          "[script]") {
  ScriptRig rig;
  const size_t empty = rig.interpreter.state_bytes();
  for (int i = 0; i <= 1'500; ++i) {
    const Bytes number = std::to_string(i % 1'500);
    REQUIRE(rig.text("return '" + number + "'") == number);
  }
  CHECK(rig.interpreter.state_bytes() - empty > script::CompiledScripts::kBytesMax / 2);
  CHECK(rig.interpreter.state_bytes() - empty <= script::CompiledScripts::kBytesMax);
}

TEST_CASE("compiling: the time would grow with the square of the source, the script is refused", "[script]") {
  const Bytes locals = "local a" + repeated(",a", 190) + " ";
  const Bytes script = GENERATE_COPY(
      "local a return " + repeated("a or ", 5'000) + "a",
      "local a if a then " + repeated("elseif a then ", 4'000) + "end",
      "while true do " + repeated("do break end ", 4'000) + "end",
      repeated(locals + "return function() ", 40) + repeated("b=b ", 2'000) + repeated("end ", 40));
  ScriptRig rig;
  CHECK_THAT(rig.run(script), StartsWith("-TOOLARGE compiling the script takes more than 1000000 steps"));
  CHECK(rig.run("return 1") == ":1\r\n");
}
