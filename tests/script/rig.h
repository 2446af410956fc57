#pragma once
// An interpreter, and one replica for the keys of its scripts.

#include "region/core/scheduler/script_run.h"
#include "region/script/interpreter.h"
#include "tests/crdt/site.h"

namespace atolldb::testing {

// With this budget, an endless script ends soon.
inline constexpr uint64_t kFewSteps = 100'000;

// Runs a script to its end in slices of `slice` steps, and adds its work to `steps`.
inline region::Response run_script(region::GroupDraft& draft, region::Interpreter& interpreter,
                                   const region::Request& script, uint64_t seed, uint64_t& steps,
                                   uint64_t slice = UINT64_MAX) {
  for (region::ScriptRun run(draft, interpreter, script, seed);;) {
    uint64_t steps_left = slice;
    std::optional<region::Response> response = run.resume(steps_left);
    steps += slice - steps_left;
    if (response) return std::move(*response);
  }
}

struct ScriptRig {
  explicit ScriptRig(uint64_t steps_max = kFewSteps) : interpreter(steps_max) {}

  // The reply to a script on the key "k".
  Bytes run(BytesView text, std::vector<Bytes> arguments = {}, region::Op op = region::Op::script) {
    region::Request script;
    script.op = op;
    script.key = "k";
    script.value = text;
    script.args = std::move(arguments);
    site.replica.set_time(now_ms);
    const Dot dot{site.actor, site.counter + 1};
    region::GroupDraft draft(site.replica, "k", {dot, crdt::Hlc::from_wall(now_ms)});
    steps = 0;
    const region::Response response = run_script(draft, interpreter, script, ++seed, steps, slice);
    if (const auto update = draft.take_update(dot)) site.counter += site.replica.apply(*update) ? 1 : 0;
    return response.value;
  }
  // The text of a reply that is a string.
  Bytes text(BytesView script, std::vector<Bytes> arguments = {}) {
    Bytes reply = run(script, std::move(arguments));
    if (!reply.starts_with('$')) return reply;
    const size_t begin = reply.find('\n') + 1;
    return reply.substr(begin, reply.size() - 2 - begin);
  }

  script::LuaInterpreter interpreter;
  crdt::Site site{1};
  uint64_t now_ms = 1'000'000, seed = 0, steps = 0, slice = UINT64_MAX;
};

}  // namespace atolldb::testing
