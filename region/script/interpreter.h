#pragma once
// Runs EVAL scripts with Lua 5.1, as Redis does (docs/reference/scripts.md). The interpreter uses one thread,
// and simulated nodes may share it. A run's outcome depends only on the script, its input and its data.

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
  // Compilation has its own budget of at least this many steps, which suffices for any ordinary source of up
  // to region::kScriptBytesMax bytes.
  static constexpr uint64_t kCompileSteps = 1'000'000;

  // Returns the thread's processor time. The node uses this time to pace scripts, but never to abort them.
  using Clock = Duration (*)();

  explicit LuaInterpreter(uint64_t steps_max = region::kScriptStepsDefault, Clock clock = nullptr);
  ~LuaInterpreter() override;

  Ran run(const region::Request& script, const Context& context) override;
  std::unique_ptr<region::TransactionCommands> begin_transaction(uint64_t seed) override;
  uint64_t steps_max() const override { return steps_max_; }
  Duration time_used() const override { return clock_ == nullptr ? Duration{} : clock_(); }
  // Sets the function that counts subscribers for PUBLISH in scripts. By default, the count is 0.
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
