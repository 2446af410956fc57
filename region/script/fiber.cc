#include "region/script/fiber.h"

#include <sys/mman.h>

#include "crdt/base/ensure.h"

// These functions exist only in a program that has AddressSanitizer.
extern "C" {
[[gnu::weak]] void __sanitizer_start_switch_fiber(void** saved, const void* stack, size_t bytes);
[[gnu::weak]] void __sanitizer_finish_switch_fiber(void* saved, const void** old_stack, size_t* old_bytes);
}

namespace atolldb::script {

namespace {
// The stack is as large as that of a main thread. Only the pages that a script touches take memory.
constexpr size_t kStackBytes = 8U << 20, kGuardBytes = 1U << 20, kWaitingBytes = 64U << 10;

constinit thread_local Fiber* entered_fiber = nullptr;

void before_switch(void** saved, const void* stack, size_t bytes) {
  if (__sanitizer_start_switch_fiber != nullptr) __sanitizer_start_switch_fiber(saved, stack, bytes);
}

void after_switch(void* saved, const void** old_stack, size_t* old_bytes) {
  if (__sanitizer_finish_switch_fiber != nullptr)
    __sanitizer_finish_switch_fiber(saved, old_stack, old_bytes);
}

char* stack_in(void* memory) { return static_cast<char*>(memory) + kGuardBytes; }
}  // namespace

Fiber::Fiber()
    : memory_(mmap(nullptr, kGuardBytes + kStackBytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1,
                   0)) {
  ensure(memory_ != MAP_FAILED && mprotect(stack_in(memory_), kStackBytes, PROT_READ | PROT_WRITE) == 0,
         "the system has memory for the stack of a script");
  getcontext(&own_);
  own_.uc_stack.ss_sp = stack_in(memory_);
  own_.uc_stack.ss_size = kStackBytes;
  own_.uc_link = &caller_;
  makecontext(&own_, enter, 0);
  own_.uc_stack = {};  // AddressSanitizer would otherwise clear its map of the whole stack at every switch.
}

Fiber::~Fiber() {
  // Without a function, enter() returns, so that AddressSanitizer forgets the frames of this stack.
  if (has_returned()) resume();
  munmap(memory_, kGuardBytes + kStackBytes);
}

void Fiber::release_memory() {
  // The frames in which the fiber waits for its next function lie at the top of the stack.
  madvise(stack_in(memory_), kStackBytes - kWaitingBytes, MADV_DONTNEED);
}

void Fiber::resume() {
  entered_fiber = this;
  void* saved = nullptr;
  before_switch(&saved, stack_in(memory_), kStackBytes);
  swapcontext(&caller_, &own_);
  after_switch(saved, nullptr, nullptr);
}

void Fiber::suspend() {
  void* saved = nullptr;
  before_switch(&saved, caller_stack_, caller_stack_bytes_);
  swapcontext(&own_, &caller_);
  after_switch(saved, &caller_stack_, &caller_stack_bytes_);
}

void Fiber::enter() noexcept {
  Fiber& self = *entered_fiber;
  after_switch(nullptr, &self.caller_stack_, &self.caller_stack_bytes_);
  while (self.function_) {
    self.function_();
    self.function_ = nullptr;
    self.suspend();
  }
  before_switch(nullptr, self.caller_stack_, self.caller_stack_bytes_);
}

}  // namespace atolldb::script
