#pragma once
// A Lua state that can neither reach outside nor run for long. It has no files, no network, no bytecode and
// no coroutines. Instructions, the work inside them (meter.h), memory and the loops of library functions are
// paid from the run's budget. No clock is asked.

#include <variant>

#include "region/script/compiled_scripts.h"
#include "region/script/heap.h"
#include "region/script/run.h"

namespace atolldb::script {

class Sandbox {
 public:
  Sandbox();
  Sandbox(const Sandbox&) = delete;
  Sandbox& operator=(const Sandbox&) = delete;

  static Sandbox& of(lua_State* lua);

  // Returns the compiled script, or the compiler's message. Neither is valid if the budget is spent.
  std::variant<CompiledScript, Bytes> compile(BytesView source, region::ScriptBudget& budget);
  // Calls `body` in a fresh state that holds the script, with `context` as its argument. Returns false if an
  // error has ended the call.
  bool call(const CompiledScript& script, Run& run, const Slice& slice, size_t argument_bytes,
            lua_CFunction body, void* context);

  // Requires: call() is under way.
  Run& run() const { return *run_; }
  size_t state_bytes() const { return libraries_.size(); }

 private:
  static void* allocate(void* sandbox, void* block, size_t old_size, size_t size);
  bool call_metered(Meter& meter, lua_CFunction body, void* context);

  Heap heap_;
  lua_State* lua_ = nullptr;  // never closed: it owns nothing but its heap
  Bytes libraries_;           // the image of the state without a script
  Run* run_ = nullptr;
};

inline constexpr const char* kChunkName = "@user_script";

// Pushes the function of the script that Sandbox::call() was given.
void push_script(lua_State* lua);
// Compiles Lua source and pushes its function. If that fails, it pushes the error and returns false.
bool compile(lua_State* lua, BytesView source, const char* name);

}  // namespace atolldb::script
