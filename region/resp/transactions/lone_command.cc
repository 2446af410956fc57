#include "region/resp/transactions/lone_command.h"

#include <algorithm>
#include <array>
#include <utility>

#include "region/resp/transactions/execution.h"

namespace atolldb::resp {

namespace {

// The second attempt follows the first at once. Each further attempt waits for the connection's next tick.
constexpr int kLoneAttemptsMax = 12;

// A full disk may still have room for the portions of a removal. A commit across groups stays atomic.
bool may_fall_back(const Execution& failed, const QueuedCommand& queued) {
  const ErrorCode code = failed.error().code;
  const bool is_too_large = code == ErrorCode::too_large || code == ErrorCode::not_offered ||
                            (code == ErrorCode::full && key_use(*queued.command) == KeySpec::kRemoves);
  return is_too_large && !failed.has_two_phases() &&
         !queued.command->has(Command::kIsolated | Command::kOneGroup, queued.views());
}

}  // namespace

// A session that may wait for another region keeps the usual timeout, so that it learns of the lag in time.
void make_patient(region::Request& request, const Session& session) {
  if (!region::is_transaction(request.op)) return;
  set_flag(request, region::TransactionFlag::yields);
  // A commit across groups keeps its other locks while it waits for a lost request.
  if (region::arg::HasCommitStep::of(request)) return;
  if (!session.continued || request.seen.empty()) request.deadline_ms += kLonePatienceMs;
}

LoneCommand::LoneCommand(const Command& command, const std::vector<BytesView>& words, Room& room)
    : transaction_(std::make_shared<Transaction>(room)) {
  if (transaction_->queue(command, words)) transaction_.reset();
}

Task<> LoneCommand::run(Conversation& c, const Node& node) {
  if (!transaction_) {
    is_stopped_ = true;
    co_return c.reply.error(Failure(ErrorCode::busy, kNoRoomForCommands));
  }
  Execution execution(transaction_, c, node);
  falls_back_ = execution.has_no_group();
  if (falls_back_) co_return;
  co_await execution.run_steps(c, c.output);
  is_stopped_ = execution.is_stopped();
  if (!execution.has_failed_without_effect()) co_return;
  failure_ = execution.error();
  falls_back_ = may_fall_back(execution, transaction_->commands().front());
}

bool LoneCommand::prepare_next_attempt(Conversation& c) {
  const Failure failure = std::exchange(failure_, {});
  const ErrorCode code = is_atomic_ ? failure.code : c.output.outcome().code;
  if (std::exchange(falls_back_, false)) {
    is_atomic_ = false;
  } else if (code == ErrorCode::busy && attempt_ < kLoneAttemptsMax) {
    awaits_tick_ = attempt_ > 1;
  } else {
    if (failure.code != ErrorCode::none) c.reply.error(failure);
    return false;
  }
  ++attempt_;
  return true;
}

bool LoneCommand::has_lost_writes(const Conversation& c) const {
  using enum ErrorCode;
  constexpr std::array kOfRegion{busy, full, unavailable, behind, timeout, unknown};
  return c.writes && (is_atomic_ ? is_stopped_ : std::ranges::count(kOfRegion, c.output.outcome().code) > 0);
}

}  // namespace atolldb::resp
