#pragma once
// The interface between a node and the interpreter of its scripts. The node decides when a script runs, and
// gives it its keys; region/script implements the interpreter.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>

#include "crdt/base/time.h"
#include "region/request/request.h"
#include "region/request/request_transaction.h"

namespace atolldb::region {

// This suffices for 100,000 commands on a large sorted set, which take about 3,000 steps each.
inline constexpr uint64_t kScriptStepsDefault = 500'000'000;
inline constexpr size_t kScriptBytesMax = 1U << 20;        // the limit for a script's source
inline constexpr size_t kShortScriptBytesMax = 64U << 10;  // Nodes before version 0.6 have this limit.
inline constexpr const char* kNoInterpreter = "this node runs no scripts";

// Returns whether a source is so long that a reference to an earlier copy is cheaper than another copy.
inline bool is_worth_omitting(BytesView source) {
  constexpr size_t kBytesMin = 256;
  return source.size() >= kBytesMin && source.size() <= kScriptBytesMax;
}

// The remaining work budget of one script run. All kinds of work are counted in steps, so a script ends in
// the same way on every machine, however busy. tests/script/script_bench.cc measures the weights.
class ScriptBudget {
 public:
  static constexpr size_t kBytesInStep = 8;  // A step is one instruction of Lua, or copying this many bytes.
  static constexpr size_t kMemoryBytesMax = 256U << 20;
  static constexpr uint64_t kUninterruptedStepsMax = 8'000'000;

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
    free_steps_ += free / kBytesInStep;
    return spend((bytes - free) / kBytesInStep);
  }
  // Pays in advance for work during which the script cannot pause. Too much of it exhausts the budget.
  bool spend_uninterrupted(uint64_t steps) {
    return spend(steps > kUninterruptedStepsMax ? UINT64_MAX : steps);
  }
  // Exhausts the budget unless the script may use this much further memory for a moment.
  bool require_memory(size_t bytes) {
    if (is_spent()) return false;
    lacks_memory_ = bytes > kMemoryBytesMax - memory_bytes_;
    if (lacks_memory_) spend_all();
    return !lacks_memory_;
  }
  // Works like require_memory(), for memory that counts until the script ends.
  bool take_memory(size_t bytes) {
    if (!require_memory(bytes)) return false;
    memory_bytes_ += bytes;
    return true;
  }
  void spend_all() { steps_ = std::max(steps_, steps_max_ + 1); }
  bool is_spent() const { return steps_ > steps_max_; }
  uint64_t steps() const { return std::min(steps_, steps_max_); }
  uint64_t steps_max() const { return steps_max_; }
  // Returns the steps including the free ones, which take time, too.
  uint64_t work() const { return steps_ + free_steps_; }
  size_t memory_bytes() const { return memory_bytes_; }
  bool lacks_memory() const { return lacks_memory_; }

 private:
  static constexpr size_t kCopiesOfArguments = 16;

  uint64_t steps_max_, steps_ = 0, free_steps_ = 0;
  size_t free_bytes_, memory_bytes_ = 0;
  bool lacks_memory_ = false;
};

// The keys of a script. Requests are carried out at once, and see what earlier ones have written.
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
    bool failed = false;               // An error has ended the script, so its writes must be discarded.
    std::optional<Errc> refusal = {};  // This is set if the script would not have had that error in Redis.
    // The script has ended without effect at this first key, and can start again at the key's coordinator.
    std::optional<Key> wanted = {};
  };
  // One run of a script. Its outcome does not depend on where it pauses, and it never pauses inside
  // ScriptKey::perform(). Destroying a paused run ends the script without any further use of its key.
  class Running {
   public:
    virtual ~Running() = default;
    // Runs the script, and subtracts its work from `steps_left`. Returns nothing if the script has paused
    // because no steps are left. Requires: the script has not ended.
    virtual std::optional<Ran> resume(uint64_t& steps_left) = 0;
    virtual size_t memory_bytes() const = 0;
  };

  virtual ~Interpreter() = default;
  // Prepares a run of a copy of `script`. Runs share no state, and do not outlive the interpreter.
  virtual std::unique_ptr<Running> begin_script(const Request& script, const Context& context) = 0;
  // Reads the commands of one transaction. The result does not outlive the interpreter.
  virtual std::unique_ptr<TransactionCommands> begin_transaction(uint64_t seed) = 0;
  // Returns the name by which EVALSHA calls a script.
  virtual Bytes digest_of(BytesView source) const = 0;
};

// Builds the response for a script's client. Response::found says whether the source compiled. A wanted
// key is in Response::values, and its database in Response::number. The lowest byte of Response::hidden is
// the code of a refusal, or 0.
inline Response response_to(Interpreter::Ran&& ran) {
  Response response;
  response.value = std::move(ran.reply);
  response.found = ran.compiled;
  if (ran.wanted) {
    response.values = {ran.wanted->bytes()};
    response.number = ran.wanted->database();
  }
  if (ran.refusal) response.hidden = static_cast<uint32_t>(*ran.refusal);
  return response;
}

inline std::optional<Errc> refusal_of_script(const Response& response) {
  const auto code = static_cast<uint8_t>(response.hidden);
  return code == 0 ? std::nullopt : std::optional(static_cast<Errc>(code));
}

}  // namespace atolldb::region
