#pragma once
// A second call stack of the present thread. A script runs on a fiber, because Lua 5.1 cannot yield inside
// pcall(), metamethods or the callbacks of library functions. Only the owner switches to a fiber, so the
// order of execution stays deterministic.
//
// A fiber runs all its functions in one context, and its owner should reuse it. Where the processor has
// shadow stacks, glibc maps one for each makecontext(), and has no call that frees it.

#include <ucontext.h>

#include <cstddef>
#include <functional>
#include <utility>

namespace atolldb::script {

class Fiber {
 public:
  Fiber();
  // Requires: the last function has returned.
  ~Fiber();
  Fiber(const Fiber&) = delete;
  Fiber& operator=(const Fiber&) = delete;

  // Sets the function that resume() begins. It must not throw. Requires: the last function has returned.
  void set_function(std::function<void()> function) { function_ = std::move(function); }
  // Runs the function until it calls suspend() or returns.
  void resume();
  // Requires: the caller runs on this fiber, and outside any `catch` block.
  void suspend();
  bool has_returned() const { return !function_; }
  // Returns the stack's pages to the system. Requires: the last function has returned.
  void release_memory();

 private:
  static void enter() noexcept;

  void* const memory_;
  ucontext_t own_{}, caller_{};
  std::function<void()> function_;
  // AddressSanitizer needs the bounds of the stack to which the fiber switches.
  const void* caller_stack_ = nullptr;
  size_t caller_stack_bytes_ = 0;
};

}  // namespace atolldb::script
