#pragma once
// Runs one script on a private copy of its keys, and charges the script's budget for the rows that it
// touches.
//
// Invariants:
// - Nothing else uses the draft until the run has ended.
// - A script that fails, meets a busy key or is cancelled leaves no trace in the draft.
// - A run that is destroyed before its end does not read the stored keys any more. Its draft must be dropped.

#include <list>
#include <memory>
#include <optional>

#include "region/core/scheduler/group_draft.h"
#include "region/request/request_script.h"

namespace atolldb::region {

class MeteredKey;

class ScriptRun {
 public:
  // `draft` and `interpreter` outlive the run.
  ScriptRun(GroupDraft& draft, Interpreter& interpreter, const Request& script, uint64_t seed);
  ~ScriptRun();

  // Runs the script, and subtracts its work from `steps_left`. Returns nothing if the run has paused.
  // Response::number is 1 if the script has written.
  std::optional<Response> resume(uint64_t& steps_left);
  // Ends the run, and undoes its writes. Requires: the run has paused exactly once.
  void cancel();
  size_t memory_bytes() const { return running_ ? running_->memory_bytes() : 0; }

 private:
  void end_script(Interpreter::Ran&& ran);
  bool end_savepoint(uint64_t& steps_left);

  GroupDraft& draft_;
  const std::unique_ptr<MeteredKey> key_;
  std::unique_ptr<Interpreter::Running> running_;  // This is nullptr once the script's code has ended.
  Response response_;
  uint32_t effects_ = 0;
  uint32_t* const
      effects_of_transaction_;  // This is nullptr unless a transaction reports the script's effects.
  const bool reports_effects_, refuses_pops_;
  bool has_paused_ = false, has_savepoint_ = true, keeps_writes_ = false;
  std::list<Request> repeated_;  // These writes have yet to be performed beneath the savepoint.
};

}  // namespace atolldb::region
