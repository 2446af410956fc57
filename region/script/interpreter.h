#pragma once
// Runs the scripts of EVAL with Lua 5.1, the version of Redis (docs/reference/scripts.md). One thread; nodes
// of a simulation may share one. The outcome of a run follows from the script, its input and its data alone.

#include <memory>

#include "region/pubsub/script_messages.h"
#include "region/request/request_script.h"
#include "region/script/compiled_scripts.h"

namespace atolldb::script {

class Commands;
class Sandbox;
struct Outcome;

class LuaInterpreter final : public region::Interpreter {
 public:
  // Compiling has a budget of its own, of at least so many steps. It suffices for any ordinary source of
  // region::kScriptBytesMax.
  static constexpr uint64_t kCompileSteps = 1'000'000;

  // Returns the thread's processor time. The node paces scripts by it; it never ends one.
  using Clock = Duration (*)();

  explicit LuaInterpreter(uint64_t steps_max = region::kScriptStepsDefault, Clock clock = nullptr);
  ~LuaInterpreter() override;

  Ran run(const region::Request& script, const Context& context) override;
  std::unique_ptr<region::TransactionCommands> begin_transaction(uint64_t seed) override;
  uint64_t steps_max() const override { return steps_max_; }
  Duration time_used() const override { return clock_ == nullptr ? Duration{} : clock_(); }
  // Says what PUBLISH returns in a script. At first no channel has subscribers.
  void set_audience(pubsub::Audience audience);
  // The memory of Lua between two runs, with the compiled scripts.
  size_t state_bytes() const;

 private:
  const CompiledScript* compiled(BytesView source, Outcome& outcome);
  void execute(const CompiledScript& code, const region::Request& script, const Context& context,
               Outcome& outcome);

  const uint64_t steps_max_;
  const Clock clock_;
  const std::unique_ptr<Sandbox> sandbox_;
  const std::unique_ptr<Commands> commands_;
  CompiledScripts cache_;
};

}  // namespace atolldb::script
