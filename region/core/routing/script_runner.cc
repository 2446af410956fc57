#include "region/core/routing/script_runner.h"

#include "region/core/state/patience.h"
#include "region/request/arguments.h"

namespace atolldb::region {

void ScriptRunner::add_alone(const ReplyTo& to, Request&& script) {
  if (node_.host.interpreter == nullptr) return reject(node_, work_, to, Errc::invalid, kNoInterpreter);
  if (!work_.scripts.has_room_for(script)) return reject(node_, work_, to, Errc::busy, kTooManyScripts);
  work_.scripts.note_waiting(script);
  ++work_.load.waiting;
  if (alone_.empty()) work_.scripts.add_new({});
  Job& job = alone_.emplace_back();
  job.to = to;
  job.deadline = node_.now.monotonic + Duration::millis(kPatienceMaxMs);
  job.request = std::move(script);
}

bool ScriptRunner::run() {
  const Instant now = node_.now.monotonic;
  const bool is_any_due = work_.scripts.due(now) <= now;
  work_.scripts.run(now, [this](const ScriptTurns::Turn& turn) { take_turn(turn); });
  return is_any_due;
}

void ScriptRunner::take_turn(const ScriptTurns::Turn& turn) {
  if (!turn.partition) return turn.paused_alone == 0 ? begin_alone() : resume_alone(turn.paused_alone);
  if (Coordinator* coordinator = wake_coordinator_(*turn.partition)) coordinator->scheduler().take_turn(turn);
}

void ScriptRunner::begin_alone() {
  Job job = std::move(alone_.front());
  alone_.pop_front();
  if (!alone_.empty()) work_.scripts.add_new({});
  std::unique_ptr<Interpreter::Running> running;
  if (advance(job, running)) return;
  Paused& paused = paused_.try_emplace(++last_paused_, std::move(job), work_.scripts).first->second;
  if (paused.place.may_run(0)) paused.running = std::move(running);
  work_.scripts.add_paused({.paused_alone = last_paused_});
}

void ScriptRunner::resume_alone(uint64_t number) {
  Paused& paused = paused_.at(number);
  if (!paused.place.may_run(paused.running ? paused.running->memory_bytes() : 0))
    paused.place.wait({.paused_alone = number});
  else if (advance(paused.job, paused.running))
    paused_.erase(number);
  else
    work_.scripts.add_paused({.paused_alone = number});
}

// Gives a script without a key one turn. Returns true if the script has been answered.
bool ScriptRunner::advance(const Job& job, std::unique_ptr<Interpreter::Running>& running) {
  if (job.deadline <= node_.now.monotonic) {
    reject(node_, work_, job.to, Errc::timeout, kNoTurn);
  } else if (node_.leaving && running) {
    reject(node_, work_, job.to, Errc::unavailable, kScriptWasStopped);
  } else {
    const uint64_t steps = ScriptTurns::steps_of_turn(node_.clears.at_once_max, running == nullptr);
    if (!running) {
      const bool repeats = arg::IsRepeatable::of(job.request);
      running = node_.host.interpreter->begin_script(
          job.request, {nullptr, repeats ? 0 : node_.agreed_time_ms(), repeats ? 0 : work_.prng.next()});
    }
    uint64_t steps_left = steps;
    std::optional<Interpreter::Ran> ran = running->resume(steps_left);
    work_.scripts.spend(steps - steps_left);
    if (!ran) return false;
    respond(node_, work_, job.to, response_to(std::move(*ran)));
  }
  work_.scripts.note_gone(job.request);
  --work_.load.waiting;
  return true;
}

}  // namespace atolldb::region
