// Lua's own libraries, less what reaches outside, and with a price on each loop that they hide.

#include "region/script/libraries.h"

#include <algorithm>
#include <cmath>
#include <initializer_list>
#include <utility>

#include "region/script/sandbox.h"

namespace atolldb::script {

namespace {

// An error is an exception. Unwinding costs so much, and more for each call of C++ that lies in between.
constexpr uint64_t kErrorSteps = 2'000, kUnwoundCallSteps = 800;
constexpr uint64_t kCompilerDepthMax = LUAI_MAXCCALLS;
constexpr uint64_t kTranscendentalSteps = 8;
constexpr int kProtectedCallsMax = 32;  // the end of a script has to pass through each
constexpr uint64_t kMoveSteps = 4, kCompareSteps = 16;

uint64_t as_steps(double steps) { return steps > 0 ? static_cast<uint64_t>(std::min(steps, 1e15)) : 0; }

// -- prices of Lua's own functions, from their arguments

using Price = uint64_t (*)(lua_State* lua);

double length_of_table(lua_State* lua) {
  return lua_istable(lua, 1) ? static_cast<double>(lua_objlen(lua, 1)) : 0;
}
// As Lua takes a position: one that is out of range wraps around.
double position(lua_State* lua, int index, double otherwise) {
  return lua_isnumber(lua, index) ? static_cast<int>(lua_tointeger(lua, index)) : otherwise;
}

uint64_t of_call(lua_State*) { return 0; }
uint64_t of_each_argument(lua_State* lua) { return 2 * static_cast<uint64_t>(lua_gettop(lua)); }

uint64_t of_arguments(lua_State* lua) {
  uint64_t steps = 0;
  for (int i = lua_gettop(lua); i > 0; --i)
    steps += lua_type(lua, i) == LUA_TSTRING ? 1 + lua_objlen(lua, i) / 2 : kNumberSteps;
  return steps;
}

// Without a base, the conversion is metered like every other.
uint64_t of_base(lua_State* lua) { return lua_isnoneornil(lua, 2) ? 0 : of_arguments(lua); }

// A format such as "%99.99f" writes hundreds of digits.
uint64_t of_format(lua_State* lua) {
  uint64_t steps = of_arguments(lua);
  for (int i = lua_gettop(lua); i > 1; --i)
    if (const double size = std::fabs(lua_tonumber(lua, i)); size > 1e18 || (size > 0 && size < 1e-18))
      steps += 40 * kNumberSteps;
  return steps;
}

// A loop of Lua's own that allocates nothing cannot pause, so its length is limited.
uint64_t uninterrupted(uint64_t steps) {
  return steps > region::ScriptBudget::kUninterruptedStepsMax ? INT64_MAX : steps;
}

uint64_t of_rep(lua_State* lua) {
  const size_t size = text_argument(lua, 1).size();
  const uint64_t steps = as_steps(position(lua, 2, 0) * static_cast<double>(size + 1) / 2);
  return size == 0 ? uninterrupted(steps) : steps;
}

uint64_t of_range(lua_State* lua, int first) {
  return as_steps((position(lua, first + 1, length_of_table(lua)) - position(lua, first, 1) + 1) *
                  kMoveSteps);
}
uint64_t of_unpack(lua_State* lua) { return of_range(lua, 2); }
uint64_t of_concat(lua_State* lua) {
  const size_t between = lua_type(lua, 2) == LUA_TSTRING ? lua_objlen(lua, 2) : 0;
  const uint64_t moves = of_range(lua, 3);
  spend(lua, 2 * uninterrupted(moves));
  uint64_t steps = 0;
  const auto first = static_cast<int64_t>(position(lua, 3, 1));
  for (uint64_t i = 0; i < moves / kMoveSteps && lua_istable(lua, 1); ++i) {
    lua_rawgeti(lua, 1, static_cast<int>(first + static_cast<int64_t>(i)));
    steps += between / 2 + (lua_type(lua, -1) == LUA_TSTRING ? lua_objlen(lua, -1) / 2 : kNumberSteps / 2);
    lua_pop(lua, 1);
  }
  return steps;
}

uint64_t of_moves_behind(lua_State* lua) {
  return uninterrupted(
      as_steps((length_of_table(lua) - position(lua, 2, length_of_table(lua))) * kMoveSteps));
}
uint64_t of_insert(lua_State* lua) { return lua_gettop(lua) < 3 ? 0 : of_moves_behind(lua); }
uint64_t of_each_item(lua_State* lua) { return as_steps(length_of_table(lua) * kCompareSteps); }
uint64_t of_each_entry(lua_State* lua) {
  return lua_istable(lua, 1) ? shape_of(lua, 1).entries * kValueSteps : 0;
}

// The division takes a round for each bit by which the two numbers differ in magnitude.
uint64_t of_remainder(lua_State* lua) {
  const double bits = std::logb(lua_tonumber(lua, 1)) - std::logb(lua_tonumber(lua, 2));
  return std::isfinite(bits) ? as_steps(bits) : 0;
}

// Lua's own function is the first upvalue, and has none itself.
int call_original(lua_State* lua) { return lua_tocfunction(lua, lua_upvalueindex(1))(lua); }

template <Price price>
int priced(lua_State* lua) {
  spend(lua, kCallSteps + price(lua));
  return call_original(lua);
}

int transcendental(lua_State* lua) {
  spend(lua, kTranscendentalSteps);
  return call_original(lua);
}

// -- functions that take the place of Lua's own

// Lua returns at most some thousand values, so they are paid for afterwards.
int bytes_priced(lua_State* lua) {
  const int count = call_original(lua);
  spend(lua, kCallSteps + static_cast<uint64_t>(count));
  return count;
}

int compare_priced(lua_State* lua) {
  spend(lua, kCompareSteps);
  if (lua_isnil(lua, lua_upvalueindex(1))) {
    lua_pushboolean(lua, lua_lessthan(lua, 1, 2));
    return 1;
  }
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  lua_call(lua, 2, 1);
  return 1;
}

int sort_priced(lua_State* lua) {
  if (!lua_isnoneornil(lua, 2)) luaL_checktype(lua, 2, LUA_TFUNCTION);
  lua_settop(lua, 2);
  lua_pushcclosure(lua, compare_priced, 1);
  return call_original(lua);
}

// Returns the price of an error that was caught. `nesting` is the meter's from before the failed call.
uint64_t steps_of_error(uint64_t nesting) {
  const uint64_t calls = std::exchange(current_meter->nesting, nesting) - nesting;
  return kErrorSteps + kUnwoundCallSteps * (calls - std::min<uint64_t>(calls, 1));
}

// Calls the function at the bottom of the stack, above `kept` values. Leaves whether it ended well, and its
// results or its error.
bool call_protected(lua_State* lua, int kept) {
  int& nested = run_of(lua).protected_calls;
  if (nested == kProtectedCallsMax) fail_unlike_redis(lua, "too many nested calls of pcall");
  ++nested;
  const uint64_t nesting = current_meter->nesting;
  run_of(lua).is_command_tried = is_redis_call(lua, kept + 1);
  const bool ended_well = lua_pcall(lua, lua_gettop(lua) - kept - 1, LUA_MULTRET, 0) == 0;
  run_of(lua).is_command_tried = false;
  --nested;
  spend(lua, ended_well ? kCallSteps : steps_of_error(nesting));
  luaL_checkstack(lua, 3, "too many results");
  lua_pushboolean(lua, ended_well ? 1 : 0);
  lua_insert(lua, kept + 1);
  return ended_well;
}

// The error of a command is returned as text, as in Redis.
int protected_call(lua_State* lua) {
  luaL_checkany(lua, 1);
  if (!call_protected(lua, 0) && lua_istable(lua, -1)) {
    lua_pushliteral(lua, "err");
    lua_rawget(lua, -2);
    lua_remove(lua, lua_type(lua, -1) == LUA_TSTRING ? -2 : -1);
  }
  return lua_gettop(lua);
}

// The handler runs once the stack is unwound. Lua's own xpcall would run it inside the hook that ends a
// script, where instructions are not counted.
int protected_call_with_handler(lua_State* lua) {
  luaL_checkany(lua, 2);
  lua_settop(lua, 2);
  lua_insert(lua, 1);
  if (!call_protected(lua, 1)) {
    lua_pushvalue(lua, 1);
    lua_insert(lua, -2);
    const uint64_t nesting = current_meter->nesting;
    if (lua_pcall(lua, 1, 1, 0) != 0) spend(lua, steps_of_error(nesting));
  }
  return lua_gettop(lua) - 1;
}

// Each byte of the source may have taken the compiler one level deeper before it failed.
int load_text(lua_State* lua) {
  const BytesView source = text_argument(lua, 1);
  if (compile(lua, source, "=loadstring")) return 1;
  spend(lua, kErrorSteps + kUnwoundCallSteps / 4 * std::min<uint64_t>(source.size(), kCompilerDepthMax));
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

// No bytecode leaves either: this is how it begins, which loadstring() refuses.
int dump_signature(lua_State* lua) {
  lua_pushliteral(lua, LUA_SIGNATURE);
  return 1;
}

// Nothing is collected during a run, so it only counts.
int collect_garbage(lua_State* lua) {
  const bool counts = !lua_isnoneornil(lua, 1) && text_argument(lua, 1) == "count";
  lua_pushinteger(lua, counts ? lua_gc(lua, LUA_GCCOUNT, 0) : 0);
  return 1;
}

// Tables and functions are named by their distance from the state, and not by an address of the process.
int to_text(lua_State* lua) {
  spend(lua, kNumberSteps / 2);
  const void* address = lua_type(lua, 1) == LUA_TLIGHTUSERDATA ? nullptr : lua_topointer(lua, 1);
  if (address == nullptr || luaL_getmetafield(lua, 1, "__tostring") != 0) return call_original(lua);
  const auto number =
      static_cast<uint32_t>(reinterpret_cast<uintptr_t>(address) - reinterpret_cast<uintptr_t>(lua));
  push(lua, Bytes(luaL_typename(lua, 1)) + ": " + std::to_string(number));
  return 1;
}

int random_number(lua_State* lua) {
  const double fraction = std::ldexp(static_cast<double>(run_of(lua).random.next() >> 11), -53);
  const int bounds = lua_gettop(lua);
  if (bounds > 2) fail(lua, "wrong number of arguments");
  const double low = bounds == 2 ? luaL_checkint(lua, 1) : 1,
               high = bounds > 0 ? luaL_checkint(lua, bounds) : 1;
  luaL_argcheck(lua, low <= high, bounds, "interval is empty");
  lua_pushnumber(lua, bounds == 0 ? fraction : low + std::floor(fraction * (high - low + 1)));
  return 1;
}

int seed_random(lua_State* lua) {
  run_of(lua).random = Prng(static_cast<uint64_t>(luaL_checkinteger(lua, 1)));
  return 0;
}

// A script must not read a clock, so os.clock() estimates the processor time from the script's steps.
int estimate_seconds(lua_State* lua) {
  constexpr double kStepsInSecond = 1e8;
  lua_pushnumber(lua, static_cast<double>(run_of(lua).budget.work()) / kStepsInSecond);
  return 1;
}

void open_os(lua_State* lua) {
  lua_createtable(lua, 0, 1);
  lua_pushcfunction(lua, estimate_seconds);
  lua_setfield(lua, -2, "clock");
}

// -- tables that cannot be changed

int refuse_unknown_global(lua_State* lua) {
  const BytesView name = lua_isstring(lua, 2) != 0 ? text_at(lua, 2).substr(0, 128) : BytesView("?");
  const Bytes why = "Script attempted to access nonexistent global variable '" + Bytes(name) + "'";
  for (const BytesView of_redis : {"coroutine", "getfenv", "load", "setfenv"})
    if (name == of_redis) fail_unlike_redis(lua, why);
  fail(lua, why);
}

int set_metatable(lua_State* lua) {
  require_writable(lua, 1);
  return call_original(lua);
}

// -- building the state

// Each function takes the place of the one of its name in the table on top of the stack, and may call that.
void wrap(lua_State* lua, std::initializer_list<luaL_Reg> functions) {
  for (const luaL_Reg& function : functions) {
    lua_getfield(lua, -1, function.name);
    lua_pushcclosure(lua, function.func, 1);
    lua_setfield(lua, -2, function.name);
  }
}

// Pushes one of Lua's own libraries, without these names.
void open_own(lua_State* lua, lua_CFunction open, std::initializer_list<const char*> without) {
  lua_pushcfunction(lua, open);
  lua_call(lua, 0, 1);
  for (const char* name : without) {
    lua_pushnil(lua);
    lua_setfield(lua, -2, name);
  }
}

void open_standard(lua_State* lua) {
  open_own(lua, luaopen_base,
           {"coroutine", "dofile", "getfenv", "load", "loadfile", "newproxy", "print", "setfenv"});
  wrap(lua, {{"collectgarbage", collect_garbage},
             {"loadstring", load_text},
             {"pcall", protected_call},
             {"setmetatable", set_metatable},
             {"tonumber", priced<of_base>},
             {"tostring", to_text},
             {"unpack", priced<of_unpack>},
             {"xpcall", protected_call_with_handler}});
  open_own(lua, luaopen_string, {});
  wrap(lua, {{"byte", bytes_priced},
             {"char", priced<of_each_argument>},
             {"dump", dump_signature},
             {"format", priced<of_format>},
             {"lower", priced<of_arguments>},
             {"rep", priced<of_rep>},
             {"reverse", priced<of_arguments>},
             {"sub", priced<of_call>},
             {"upper", priced<of_arguments>}});
  open_patterns(lua);
  open_own(lua, luaopen_table, {});
  wrap(lua, {{"concat", priced<of_concat>},
             {"foreach", priced<of_each_entry>},
             {"foreachi", priced<of_each_item>},
             {"insert", priced<of_insert>},
             {"maxn", priced<of_each_entry>},
             {"remove", priced<of_moves_behind>},
             {"sort", sort_priced}});
  open_own(lua, luaopen_math, {});
  wrap(lua, {{"random", random_number}, {"randomseed", seed_random}});
  wrap(lua, {{"fmod", priced<of_remainder>}});
  lua_getfield(lua, -1, "fmod");
  lua_setfield(lua, -2, "mod");  // Lua 5.1 also offers the function under this name.
  for (const char* name : {"acos", "asin", "atan", "atan2", "cos", "cosh", "exp", "log", "log10", "pow",
                           "sin", "sinh", "tan", "tanh"})
    wrap(lua, {{name, transcendental}});
  lua_settop(lua, 0);
}

}  // namespace

void add_functions(lua_State* lua, std::span<const luaL_Reg> functions) {
  for (const luaL_Reg& function : functions) {
    lua_pushcfunction(lua, function.func);
    lua_setfield(lua, -2, function.name);
  }
}

Shape shape_of(lua_State* lua, int index) {
  Shape shape;
  for (lua_pushnil(lua); lua_next(lua, index) != 0; lua_pop(lua, 1)) {
    spend(lua, kValueSteps);
    ++shape.entries;
    const double key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
    shape.numbered = shape.numbered && key >= 1 && std::floor(key) == key;
    shape.highest = std::max(shape.highest, key);
  }
  return shape;
}

void set_name_and_version(lua_State* lua, const char* name, const char* version) {
  lua_pushstring(lua, name);
  lua_setfield(lua, -2, "_NAME");
  lua_pushstring(lua, version);
  lua_setfield(lua, -2, "_VERSION");
}

void set_global(lua_State* lua, const char* name) {
  set_read_only(lua, LUA_GLOBALSINDEX, false);
  lua_setglobal(lua, name);
  set_read_only(lua, LUA_GLOBALSINDEX, true);
}

// Read-only tables tell people of their mistakes, as in Redis. Runs are kept apart by their heap.
void open_libraries(lua_State* lua) {
  open_standard(lua);
  const std::pair<const char*, void (*)(lua_State*)> libraries[] = {
      {"redis", open_redis}, {"cjson", open_json}, {"cmsgpack", open_msgpack},
      {"bit", open_bit},     {"os", open_os},      {"struct", open_struct}};
  for (const auto& [name, open] : libraries) {
    open(lua);
    set_read_only(lua, -1, true);
    set_global(lua, name);
  }
  lua_getglobal(lua, "redis");
  set_global(lua, "server");                   // Valkey has this second name.
  for (const char* name : {"KEYS", "ARGV"}) {  // so that no run has to enlarge the table
    lua_pushboolean(lua, 0);
    set_global(lua, name);
  }
  lua_createtable(lua, 0, 1);
  lua_pushcfunction(lua, refuse_unknown_global);
  lua_setfield(lua, -2, "__index");
  set_read_only(lua, -1, true);
  lua_setmetatable(lua, LUA_GLOBALSINDEX);
}

}  // namespace atolldb::script
