#pragma once
// A Lua state that can neither reach outside nor run for long. It has no files, no network, no bytecode and
// no coroutines. Instructions, memory and the loops inside library functions are paid from the run's budget.
//
// Steps cannot tell everything: one instruction may compare two long strings. So a clock watches as well.

#include <optional>

#include "region/script/heap.h"
#include "region/script/interpreter.h"

namespace atolldb::script {

class Sandbox {
 public:
  // A script may take so many times as long as its steps stand for.
  static constexpr int64_t kSlowerMax = 2;

  explicit Sandbox(const Clocks& clocks);
  Sandbox(const Sandbox&) = delete;
  Sandbox& operator=(const Sandbox&) = delete;

  static Sandbox& of(lua_State* lua);

  // The state as it was built. It lasts until end().
  lua_State* begin(Run& run, size_t argument_bytes);
  void end() { heap_.end(); }
  Run& run() const { return heap_.run(); }
  // False: the run has had its time, and its budget is spent.
  bool is_in_time();
  size_t state_bytes() const { return heap_.state_bytes(); }

 private:
  static void* allocate(void* sandbox, void* block, size_t old_size, size_t size);
  static void count_instructions(lua_State* lua, lua_Debug*);

  const Clocks clocks_;
  Heap heap_;
  lua_State* lua_ = nullptr;  // never closed: it owns nothing but its heap
  int instructions_ = 0;      // between two looks at the budget
  Duration time_max_, look_at_;
  std::optional<Duration> used_max_;  // once the run has taken long
};

// Compiles Lua text, and pushes its function. False: it pushes the error instead.
bool compile(lua_State* lua, BytesView text, const char* name);

}  // namespace atolldb::script
