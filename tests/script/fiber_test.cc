#include <dlfcn.h>
#include <ucontext.h>

#include <catch2/catch.hpp>

#include "region/script/interpreter.h"

namespace {
int contexts_made = 0;
}  // namespace

// This definition hides the function of the C library, in order to count its calls.
// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name)
extern "C" void makecontext(ucontext_t* context, void (*function)(), int count, ...) noexcept {
  ++contexts_made;
  reinterpret_cast<decltype(&makecontext)>(dlsym(RTLD_NEXT, "makecontext"))(context, function, count);
}

TEST_CASE("fibers: scripts run in several waves, only the first wave makes contexts", "[script]") {
  using namespace atolldb;
  constexpr int kScriptsAtOnce = 6;
  contexts_made = 0;
  script::LuaInterpreter interpreter;
  for (int wave = 0; wave < 3; ++wave) {
    std::vector<std::unique_ptr<region::Interpreter::Running>> scripts(kScriptsAtOnce);
    for (auto& running : scripts)
      running = interpreter.begin_script({.op = region::Op::script_alone, .value = "return 7"}, {});
    for (auto& running : scripts) {
      uint64_t steps = UINT64_MAX;
      CHECK(running->resume(steps).value().reply == ":7\r\n");
    }
  }
  CHECK(contexts_made == kScriptsAtOnce);
}
