#pragma once
// Gives the scripts of a node their turns (script_turns.h). Those of a key run at its coordinator; those
// without a key wait and run here.

#include <deque>
#include <functional>
#include <utility>

#include "region/core/coordinator/coordinator.h"
#include "region/core/routing/job.h"

namespace atolldb::region {

class ScriptRunner {
 public:
  ScriptRunner(const NodeState& node, Work& work, std::function<Coordinator*(PartitionId)> wake_coordinator)
      : node_(node), work_(work), wake_coordinator_(std::move(wake_coordinator)) {}

  // Requires: Op::script_alone.
  void add_alone(const ReplyTo& to, Request&& script);
  // Runs scripts for as long as they may now. False: none had its turn.
  bool run();

 private:
  void run_alone();
  Job take_alone();

  const NodeState& node_;
  Work& work_;
  const std::function<Coordinator*(PartitionId)> wake_coordinator_;
  std::deque<Job> alone_;  // together they have one place among the turns
};

}  // namespace atolldb::region
