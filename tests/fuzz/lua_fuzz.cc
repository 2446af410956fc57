// Lua's operators and library functions with long arguments, in a loop that only the budget ends. Each input
// has one whole reply, within a bound on processor time and on memory.
//
// An input has lines. The first selects an operator or a function, by its name or else by its first byte.
// Each further line makes one argument: a letter for its form, a digit d, and a piece that is repeated 4^d
// times.

#include <sys/resource.h>

#include <ctime>
#include <vector>

#include "region/script/interpreter.h"
#include "tests/fuzz/input.h"

using namespace atolldb;
using fuzz::check;

namespace {

constexpr size_t kArgumentsMax = 4, kArgumentBytesMax = 256u << 10;
// An input may take this many times as long as the slowest reference script takes for equally many steps.
constexpr double kSlowerMax = 20;
constexpr long kGrowthKibMax = 32 << 10;

constexpr const char* kReferences[] = {"while true do end", "while true do ('a'):rep(99):find('.-b') end",
                                       "while true do cjson.decode(cjson.encode({1, 'a', {}})) end",
                                       "while true do pcall(error) end"};

// Returns the names of all functions that a script can reach, so that new ones are covered by themselves.
constexpr const char* kListFunctions = R"(
  local names = {}
  for name, value in pairs(_G) do
    if type(value) == 'function' then names[#names + 1] = name end
    if type(value) == 'table' and name ~= '_G' then
      for inner, f in pairs(value) do
        if type(f) == 'function' then names[#names + 1] = name .. '.' .. inner end
      end
    end
  end
  table.sort(names)
  return {ok = table.concat(names, ' ')})";

constexpr BytesView kOperators[] = {"<", "<=", "==", "..", "+", "%", "^"};

// The forms of an argument, as Lua expressions of its text `s`.
constexpr std::pair<char, const char*> kForms[] = {
    {'s', "s"},
    {'n', "tonumber(s) or #s"},
    {'l', "{s, s .. 'a', s, s .. 'b', s, s}"},
    {'m', "{[s] = s, [#s] = {s}}"},
    {'w',
     "(function() local t = {} for w in s:sub(1, 999):gmatch('..') do t[#t + 1] = w end return t end)()"},
    {'f', "function() return s end"},
    {'u', "unpack({s, s, s, s, s, s, s, s})"}};

constexpr uint64_t kSteps = 100'000, kStepsOfSlice = 30'000;

script::LuaInterpreter& interpreter() {
  static script::LuaInterpreter one(kSteps);
  return one;
}

Bytes reply_to(script::LuaInterpreter& lua, const region::Request& script) {
  for (const auto running = lua.begin_script(script, {});;) {
    uint64_t steps_left = kStepsOfSlice;
    if (auto ran = running->resume(steps_left)) return std::move(ran->reply);
  }
}

region::Request script_of(BytesView source) {
  region::Request script;
  script.op = region::Op::script_alone;
  script.value = source;
  return script;
}

double seconds_of(const region::Request& script) {
  const std::clock_t before = std::clock();
  const Bytes reply = reply_to(interpreter(), script);
  check(reply.ends_with("\r\n"), "a script has no whole reply");
  return static_cast<double>(std::clock() - before) / CLOCKS_PER_SEC;
}

double seconds_of_reference() {
  double slowest = 0;
  for (const char* source : kReferences) slowest = std::max(slowest, seconds_of(script_of(source)));
  return slowest;
}

long peak_kib() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  return usage.ru_maxrss;
}

std::vector<Bytes> all_operations() {
  script::LuaInterpreter lua;
  const Bytes reply = reply_to(lua, script_of(kListFunctions));
  check(reply.starts_with('+'), "the functions cannot be listed");
  fuzz::Input names(reinterpret_cast<const uint8_t*>(reply.data()) + 1, reply.size() - 3);
  std::vector<Bytes> out(std::begin(kOperators), std::end(kOperators));
  while (!names.at_end()) out.emplace_back(names.until(' '));
  return out;
}

// Returns a Lua expression for the function that the line selects.
Bytes function_of(BytesView line) {
  static const std::vector<Bytes> all = all_operations();
  const size_t drawn = line.empty() ? 0 : static_cast<uint8_t>(line[0]) % all.size();
  const Bytes name = std::ranges::find(all, line) != all.end() ? Bytes(line) : all[drawn];
  const bool is_operator = std::ranges::find(kOperators, name) != std::end(kOperators);
  return is_operator ? "function(a, b) return a " + name + " b end" : name;
}

// Adds the text of an argument to the script, and returns the Lua expression of the argument.
Bytes argument_of(BytesView line, region::Request& script) {
  const auto* form = std::ranges::find(kForms, line[0], &std::pair<char, const char*>::first);
  const BytesView piece = line.substr(2);
  const size_t times = size_t{1} << 2 * (static_cast<uint8_t>(line[1] - '0') % 10);
  Bytes& text = script.args.emplace_back();
  for (size_t i = 0; i < times && text.size() + piece.size() <= kArgumentBytesMax; ++i) text += piece;
  return "(function(s) return " + Bytes((form == std::end(kForms) ? kForms : form)->second) + " end)(ARGV[" +
         std::to_string(script.args.size()) + "])";
}

region::Request script_from(fuzz::Input& input) {
  region::Request script = script_of("local function loop(...) while true do pcall(...) end end loop(");
  script.value += function_of(input.until('\n'));
  while (!input.at_end() && script.args.size() < kArgumentsMax)
    if (const BytesView line = input.until('\n'); line.size() > 2)
      script.value += ", " + argument_of(line, script);
  script.value += ")";
  return script;
}

// Returns how many budgets the script may use. Passing on its arguments is free, and counts as further steps.
double budgets_of(const region::Request& script) {
  size_t bytes = 0;
  for (const Bytes& argument : script.args) bytes += argument.size();
  return 1 + static_cast<double>(bytes) / kSteps;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static double reference = seconds_of_reference();
  fuzz::Input input(data, size);
  const region::Request script = script_from(input);
  const long kib_before = peak_kib();
  // A machine may stall at any moment, so only an input that is slow against a fresh reference thrice counts.
  for (int attempt = 1; seconds_of(script) > kSlowerMax * reference * budgets_of(script); ++attempt) {
    check(attempt < 3, "a script takes much longer than its steps stand for");
    reference = seconds_of_reference();
  }
  check(peak_kib() - kib_before <= kGrowthKibMax, "a script takes much more memory than its steps pay for");
  return 0;
}
