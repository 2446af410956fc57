#include "region/core/routing/script_runner.h"

namespace atolldb::region {

void ScriptRunner::add_alone(const ReplyTo& to, Request&& script) {
  if (node_.host.interpreter == nullptr) return reject(node_, work_, to, Errc::invalid, kNoInterpreter);
  if (!work_.scripts.has_room_for(script)) return reject(node_, work_, to, Errc::busy, kTooManyScripts);
  work_.scripts.note_waiting(script);
  ++work_.load.waiting;
  if (alone_.empty()) work_.scripts.add({}, script);
  Job& job = alone_.emplace_back();
  job.to = to;
  job.deadline = node_.now.monotonic + Duration::millis(default_deadline_ms(script));
  job.request = std::move(script);
}

bool ScriptRunner::run() {
  const Instant now = node_.now.monotonic;
  if (work_.scripts.due(now) > now) return false;
  work_.scripts.begin_loop_turn(node_.host.interpreter->time_used());
  while (const auto turn = work_.scripts.take(now)) {
    Coordinator* coordinator = turn->partition ? wake_coordinator_(*turn->partition) : nullptr;
    if (!turn->partition)
      run_alone();
    else if (coordinator != nullptr)
      coordinator->scheduler().take_turn(*turn);
  }
  return true;
}

Job ScriptRunner::take_alone() {
  Job job = std::move(alone_.front());
  alone_.pop_front();
  work_.scripts.note_gone(job.request);
  --work_.load.waiting;
  return job;
}

void ScriptRunner::run_alone() {
  while (!alone_.empty() && alone_.front().deadline <= node_.now.monotonic)
    reject(node_, work_, take_alone().to, Errc::timeout, kNoTurn);
  if (alone_.empty()) return;
  const Job job = take_alone();
  Interpreter& interpreter = *node_.host.interpreter;
  Interpreter::Ran ran = interpreter.run(job.request, {nullptr, node_.now.wall_ms, work_.prng.next()});
  work_.scripts.spend_until(interpreter.time_used(), ran.steps);
  work_.scripts.note_length(job.request, ran.steps, interpreter.steps_max(), node_.now.monotonic);
  if (!alone_.empty()) work_.scripts.add({}, alone_.front().request);
  respond(node_, work_, job.to, response_to(std::move(ran)));
}

}  // namespace atolldb::region
