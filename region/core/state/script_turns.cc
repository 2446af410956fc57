#include "region/core/state/script_turns.h"

namespace atolldb::region {

namespace {
// The first turn is longer, so that most scripts never pause, and several scripts can share an update.
constexpr uint64_t kFirstScriptStepsByRow = 1'000, kLaterScriptStepsByRow = 600;
// A turn costs this much beside its script, mostly for its update.
constexpr uint64_t kStepsOfAnyTurn = 3'000;
}  // namespace

ScriptTurns::Place::~Place() {
  turns_.wake(*at_);
  turns_.line_.erase(at_);
  auto other = turns_.line_.begin();
  for (size_t left = std::min(kPausedMax, turns_.line_.size()); left > 0; --left) turns_.wake(*other++);
}

bool ScriptTurns::Place::may_run(size_t memory_bytes) const {
  auto other = turns_.line_.begin();
  for (size_t left = memory_bytes > kSmallBytesMax ? 1 : kPausedMax; left > 0; --left)
    if (other++ == at_) return true;
  return false;
}

uint64_t ScriptTurns::steps_of_turn(size_t rows_at_once, bool is_first) {
  return std::max<uint64_t>(1, rows_at_once) * (is_first ? kFirstScriptStepsByRow : kLaterScriptStepsByRow);
}

void ScriptTurns::run(Instant now, const std::function<void(const Turn&)>& take_turn) {
  while (!timed_.empty() && timed_.begin()->first <= now) take_turn(timed_.extract(timed_.begin()).mapped());
  for (steps_ = 0; steps_ < kStepsAtOnce && resume_at_ <= now && !paused_.empty();) {
    const size_t before = paused_.size();
    take_turn(take_from(paused_));
    if (paused_.size() >= before) resume_at_ = now + kResumedEvery;
  }
  for (steps_ = 0; steps_ < kStepsAtOnce && !new_.empty();) take_turn(take_from(new_));
  for (steps_ = 0; steps_ < kTransactionStepsAtOnce && !transactions_.empty();)
    take_turn(take_from(transactions_));
  steps_ = 0;
}

ScriptTurns::Turn ScriptTurns::take_from(std::deque<Turn>& queue) {
  spend(kStepsOfAnyTurn);
  Turn turn = std::move(queue.front());
  queue.pop_front();
  return turn;
}

void ScriptTurns::wake(std::optional<Turn>& waiting) {
  if (waiting) add_paused(std::move(*waiting));
  waiting.reset();
}

}  // namespace atolldb::region
