#pragma once
// Gives the scripts of a node their turns (script_turns.h). Those of a key run at its coordinator; those
// without a key wait and run here.

#include <deque>
#include <functional>
#include <map>
#include <memory>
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
  struct Paused {
    Paused(Job&& begun, ScriptTurns& turns) : job(std::move(begun)), place(turns) {}

    Job job;
    ScriptTurns::Place place;
    std::unique_ptr<Interpreter::Running> running;  // This is nullptr if the script has to start again.
  };

  void take_turn(const ScriptTurns::Turn& turn);
  void begin_alone();
  void resume_alone(uint64_t number);
  bool advance(const Job& job, std::unique_ptr<Interpreter::Running>& running);

  const NodeState& node_;
  Work& work_;
  const std::function<Coordinator*(PartitionId)> wake_coordinator_;
  std::deque<Job> alone_;  // together they have one place among the turns
  std::map<uint64_t, Paused> paused_;
  uint64_t last_paused_ = 0;
};

}  // namespace atolldb::region
