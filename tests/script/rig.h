#pragma once
// An interpreter, and one replica for the keys of its scripts.

#include "region/core/operations/script_run.h"
#include "region/script/interpreter.h"
#include "tests/crdt/site.h"

namespace atolldb::testing {

struct ScriptRig {
  explicit ScriptRig(uint64_t steps_max = region::kScriptStepsDefault,
                     script::LuaInterpreter::Clock clock = nullptr)
      : interpreter(steps_max, clock) {}

  // The reply to a script on the key "k".
  Bytes run(BytesView text, std::vector<Bytes> arguments = {}, region::Op op = region::Op::script) {
    region::Request script;
    script.op = op;
    script.key = "k";
    script.value = text;
    script.args = std::move(arguments);
    site.replica.set_time(now_ms);
    const Dot dot{site.actor, site.counter + 1};
    region::KeyDraft draft(site.replica, "k", {dot, crdt::Hlc::from_wall(now_ms)});
    steps = 0;
    const region::Response response = region::run_script(draft, interpreter, script, ++seed, steps);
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
  uint64_t now_ms = 1'000'000, seed = 0, steps = 0;
};

}  // namespace atolldb::testing
