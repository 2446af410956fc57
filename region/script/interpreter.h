#pragma once
// Runs EVAL scripts with Lua 5.1, as Redis does (docs/reference/scripts.md). The interpreter uses one thread,
// and simulated nodes may share it. A run's outcome depends only on the script, its input and its data.

#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "crdt/base/placement.h"
#include "region/request/lookups.h"
#include "region/request/request_script.h"
#include "region/resp/dispatch/statistics.h"
#include "region/services/pubsub/script_messages.h"

namespace atolldb::script {

class Fiber;

class Commands;

class LuaInterpreter final : public region::Interpreter {
 public:
  // Compilation has its own budget of at least this many steps, which suffices for any ordinary source of up
  // to region::kShortScriptBytesMax bytes. Each further byte adds kCompileStepsOfByte.
  static constexpr uint64_t kCompileSteps = 1'000'000, kCompileStepsOfByte = 24;

  explicit LuaInterpreter(uint64_t steps_max = region::kScriptStepsDefault, const Placement& placement = {});
  ~LuaInterpreter() override;

  std::unique_ptr<Running> begin_script(const region::Request& script, const Context& context) override;
  std::unique_ptr<region::TransactionCommands> begin_transaction(uint64_t seed) override;
  Bytes digest_of(BytesView source) const override;
  // Sets the function that counts subscribers for PUBLISH in scripts. By default, the count is 0.
  void set_audience(pubsub::Audience audience);
  using FlushObserver = std::function<void(uint8_t database, BytesView sender)>;
  // `observer` is called when a script that has run FLUSHDB ends without an error, before its update is made.
  void set_flush_observer(FlushObserver observer) { on_flush_ = std::move(observer); }
  // Returns the counts to which scripts and transactions add their reads.
  std::shared_ptr<region::LookupsByDatabase> lookups() const;
  // The memory of Lua between two runs, with the compiled scripts.
  size_t state_bytes() const;

 private:
  struct Machine;
  class Execution;

  std::unique_ptr<Machine> take_machine();
  void return_machine(std::unique_ptr<Machine> machine);

  const uint64_t steps_max_;
  const std::unique_ptr<Commands> commands_;          // Each machine takes its audience from these.
  std::vector<std::unique_ptr<Machine>> idle_;        // The machine that was used last is at the end.
  std::vector<std::unique_ptr<Fiber>> spare_fibers_;  // at most one for each script that can run at a time
  FlushObserver on_flush_;
};

}  // namespace atolldb::script
