#include "region/core/script_runner.h"

namespace atolldb::region {

void ScriptRunner::add_alone(const ReplyTo& to, Request&& script) {
  if (node_.host.interpreter == nullptr) return reject(node_, work_, to, Errc::invalid, kNoInterpreter);
  if (!work_.scripts.has_room_for(script)) return reject(node_, work_, to, Errc::busy, kTooManyScripts);
  work_.scripts.note_waiting(script);
  ++work_.load.waiting;
  if (alone_.empty()) work_.scripts.add({});
  Job& job = alone_.emplace_back();
  job.to = to;
  job.deadline = node_.now.monotonic + Duration::millis(default_deadline_ms(script));
  job.request = std::move(script);
}

bool ScriptRunner::run() {
  bool any = false;
  while (const auto turn = work_.scripts.take(node_.now.monotonic)) {
    any = true;
    if (!turn->partition)
      run_alone();
    else if (Coordinator* coordinator = coordinator_(*turn->partition))
      coordinator->run_scripts(turn->key);
  }
  return any;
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
  if (!alone_.empty()) work_.scripts.add({});
  Interpreter& interpreter = *node_.host.interpreter;
  const Duration before = interpreter.time_used();
  Interpreter::Ran ran = interpreter.run(job.request, {nullptr, node_.now.wall_ms, work_.prng.next()});
  work_.scripts.spend(interpreter.time_used() - before, ran.steps);
  Response response = response_to(std::move(ran));
  response.node = node_.self;
  work_.out.reply(job.to, std::move(response));
}

}  // namespace atolldb::region
