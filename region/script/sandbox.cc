#include "region/script/sandbox.h"

#include <algorithm>
#include <exception>

#include "crdt/base/ensure.h"
#include "region/script/fiber.h"
#include "region/script/libraries.h"

namespace atolldb::script {

namespace {

constexpr int kInstructionsAtOnce = 200;  // between two calls of the hook that charges them
constexpr size_t kHeapCopiesOfArguments = 4;
constexpr size_t kCompiledAtOnce = 256;
constexpr uint64_t kCompiledByteSteps = 4;
constexpr const char* kScript = "script";  // in the registry: the compiled function

[[noreturn]] void stop(lua_State* lua) {
  lua_settop(lua, std::max(lua_gettop(lua) - 1, 0));  // the stack may be full
  lua_pushnil(lua);                                   // takes no memory; the interpreter says why
  lua_error(lua);
  std::terminate();
}

void charge_instructions(lua_State* lua, lua_Debug*) {
  spend(lua, kInstructionsAtOnce * current_meter->prices.instruction);
}

struct Compilation {
  BytesView source;
  std::optional<Bytes> error;
};

int compile_into_registry(lua_State* lua) {
  Compilation& compilation = *static_cast<Compilation*>(lua_touserdata(lua, 1));
  if (compile(lua, compilation.source, kChunkName))
    lua_setfield(lua, LUA_REGISTRYINDEX, kScript);
  else
    compilation.error = text_at(lua, -1);
  return 0;
}

}  // namespace

Run& run_of(lua_State* lua) { return Sandbox::of(lua).run(); }

void spend(lua_State* lua, uint64_t steps) {
  if (!charge(steps)) stop(lua);
}

void spend_bytes(lua_State* lua, size_t bytes) {
  if (!charge_bytes(bytes)) stop(lua);
}

void take_memory(lua_State* lua, size_t bytes) {
  if (!current_meter->budget.take_memory(bytes)) stop(lua);
}

// All fibers share the thread's list of caught exceptions, so a script does not pause while it handles one.
void pause_script(Meter& meter) {
  if (std::current_exception()) return;
  current_meter = nullptr;
  meter.slice.fiber->suspend();
  current_meter = &meter;
}

void fail(lua_State* lua, BytesView why, int depth) {
  current_meter->nesting += static_cast<uint64_t>(depth);
  luaL_checkstack(lua, 2, "no room for an error");
  luaL_where(lua, 1);
  push(lua, why);
  lua_concat(lua, 2);
  lua_error(lua);
  std::terminate();
}

void push_script(lua_State* lua) { lua_getfield(lua, LUA_REGISTRYINDEX, kScript); }

bool compile(lua_State* lua, BytesView source, const char* name) {
  if (source.starts_with(LUA_SIGNATURE[0])) {
    lua_pushliteral(lua, "found bytecode, expected script source");
    return false;
  }
  // The compiler gets the source in pieces, and finds its end as soon as the budget is spent.
  const lua_Reader read = [](lua_State*, void* rest_of_source, size_t* size) -> const char* {
    BytesView& rest = *static_cast<BytesView*>(rest_of_source);
    const BytesView piece = rest.substr(0, kCompiledAtOnce);
    rest.remove_prefix(piece.size());
    *size = charge(kCompiledByteSteps * piece.size()) ? piece.size() : 0;
    return piece.data();
  };
  const bool compiled = lua_load(lua, read, &source, name) == 0;
  spend(lua, 0);
  if (compiled) note_compiled(lua);
  return compiled;
}

Sandbox::Sandbox() : lua_(lua_newstate(allocate, this)) {
  ensure(lua_ != nullptr, "the heap has room for a state");
  lua_gc(lua_, LUA_GCSTOP, 0);
  open_libraries(lua_);
  lua_sethook(lua_, charge_instructions, LUA_MASKCOUNT, kInstructionsAtOnce);
  libraries_ = heap_.image();
}

void* Sandbox::allocate(void* sandbox, void* block, size_t old_size, size_t size) {
  return static_cast<Sandbox*>(sandbox)->heap_.allocate(block, old_size, size);
}

Sandbox& Sandbox::of(lua_State* lua) {
  void* sandbox = nullptr;
  lua_getallocf(lua, &sandbox);
  return *static_cast<Sandbox*>(sandbox);
}

bool Sandbox::call_metered(Meter& meter, lua_CFunction body, void* context) {
  current_meter = &meter;
  const bool ended_well = lua_cpcall(lua_, body, context) == 0;
  current_meter = nullptr;
  return ended_well;
}

std::variant<CompiledScript, Bytes> Sandbox::compile(BytesView source, region::ScriptBudget& budget) {
  heap_.restore(libraries_);
  Meter meter{budget};
  Compilation compilation{source, {}};
  if (!call_metered(meter, compile_into_registry, &compilation)) budget.spend_all();
  if (compilation.error || budget.is_spent()) return compilation.error.value_or(Bytes());
  return CompiledScript{heap_.image(), meter.prices};
}

bool Sandbox::call(const CompiledScript& script, Run& run, const Slice& slice, size_t argument_bytes,
                   lua_CFunction body, void* context) {
  heap_.restore(script.image);
  heap_.begin_run(run.budget.steps_max() * region::ScriptBudget::kBytesInStep +
                  kHeapCopiesOfArguments * argument_bytes);
  run_ = &run;
  Meter meter{run.budget, script.prices, slice};
  const bool ended_well = call_metered(meter, body, context);
  run_ = nullptr;
  heap_.end_run();
  return ended_well;
}

}  // namespace atolldb::script
