#pragma once
// The interface between a node and the interpreter of its scripts. The node decides when a script runs, and
// gives it its key; region/script implements the interpreter.

#include <algorithm>
#include <cstdint>
#include <memory>

#include "crdt/base/time.h"
#include "region/request/request.h"
#include "region/request/request_transaction.h"

namespace atolldb::region {

inline constexpr uint64_t kScriptStepsDefault = 100'000;
inline constexpr size_t kScriptBytesMax = 64u << 10;  // the limit for a script's source
inline constexpr const char* kNoInterpreter = "this node runs no scripts";

// The remaining work budget of one script run. All kinds of work are counted in steps, so a script ends in
// the same way on every machine, however busy. tests/script/script_bench.cc measures the weights.
class ScriptBudget {
 public:
  static constexpr Duration kStep = Duration::nanos(3);  // about one instruction of Lua
  static constexpr size_t kBytesInStep = 8;              // bytes allocated, copied or compared per step

  // The first copies of the arguments are free at any size, because a plain command would copy them too.
  ScriptBudget(uint64_t steps_max, size_t argument_bytes)
      : steps_max_(steps_max), free_bytes_(kCopiesOfArguments * argument_bytes) {}

  // Returns false if the budget is exhausted. The script must then stop.
  bool spend(uint64_t steps) {
    steps_ += std::min(steps, steps_max_ + 1);
    return !is_spent();
  }
  bool spend_bytes(size_t bytes) {
    const size_t free = std::min(bytes, free_bytes_);
    free_bytes_ -= free;
    return spend((bytes - free) / kBytesInStep);
  }
  void spend_all() { steps_ = std::max(steps_, steps_max_ + 1); }
  bool is_spent() const { return steps_ > steps_max_; }
  uint64_t steps() const { return std::min(steps_, steps_max_); }
  uint64_t steps_max() const { return steps_max_; }

 private:
  static constexpr size_t kCopiesOfArguments = 16;

  uint64_t steps_max_, steps_ = 0;
  size_t free_bytes_;
};

// The one key of a script. Requests are carried out at once, and see what earlier ones have written.
class ScriptKey {
 public:
  virtual ~ScriptKey() = default;
  // The response is meaningless once the budget is spent.
  virtual Response perform(const Request& request, ScriptBudget& budget) = 0;
};

class Interpreter {
 public:
  struct Context {
    ScriptKey* key = nullptr;  // nullptr if the script has no key
    uint64_t now_ms = 0;       // The time is constant during a run.
    uint64_t seed = 0;
  };
  struct Ran {
    Bytes reply;  // in the Redis protocol
    bool compiled = false;
    bool failed = false;  // An error has ended the script, so its writes must be discarded.
    uint64_t steps = 0;   // This includes compilation, so it may exceed steps_max().
  };

  virtual ~Interpreter() = default;
  // Runs a script. No state carries over from one run to the next.
  virtual Ran run(const Request& script, const Context& context) = 0;
  // Reads the commands of one transaction. The result does not outlive the interpreter.
  virtual std::unique_ptr<TransactionCommands> begin_transaction(uint64_t seed) = 0;
  virtual uint64_t steps_max() const = 0;
  // The processor time that this thread has used; always zero where there is no clock.
  virtual Duration time_used() const = 0;
};

// Builds the response for a script's client. Response::found says whether the source compiled.
inline Response response_to(Interpreter::Ran&& ran) {
  Response response;
  response.value = std::move(ran.reply);
  response.found = ran.compiled;
  return response;
}

}  // namespace atolldb::region
