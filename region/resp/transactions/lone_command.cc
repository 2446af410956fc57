#include "region/resp/transactions/lone_command.h"

#include <algorithm>
#include <array>
#include <utility>

#include "region/resp/dispatch/fallback.h"
#include "region/resp/dispatch/nested_command.h"
#include "region/resp/transactions/execution.h"

namespace atolldb::resp {

namespace {

// The second attempt follows the first at once. Each further attempt waits for the connection's next tick.
constexpr int kLoneAttemptsMax = 12;

bool is_error_of_region(ErrorCode code) {
  using enum ErrorCode;
  return std::ranges::contains(std::array{busy, full, unavailable, behind, timeout, unknown}, code);
}

}  // namespace

std::shared_ptr<const Transaction> transaction_of(const Command& command, const std::vector<BytesView>& words,
                                                  Room& room) {
  auto transaction = std::make_shared<Transaction>(room);
  return transaction->queue(command, words) ? nullptr : std::move(transaction);
}

Task<> run_lone(Conversation& c, const Node& node, std::shared_ptr<const Transaction> lone) {
  c.is_patient = true;
  bool is_atomic = true;
  for (int attempt = 1;; ++attempt) {
    const Response turn = co_await c.pause(Conversation::Pause::attempt);
    c.has_lost_writes = c.writes;
    if (c.failed(turn)) co_return;
    if (!lone) co_return c.reply.error(Failure(ErrorCode::busy, kNoRoomForCommands));
    const QueuedCommand& queued = lone->commands().front();
    const bool is_last = attempt >= kLoneAttemptsMax;
    if (is_atomic) {
      Execution execution(Execution::Kind::lone, lone, c, node);
      is_atomic = !execution.has_no_group();
      if (!is_atomic) continue;
      co_await execution.run(c, c.output);
      c.has_lost_writes = execution.has_lost_writes();
      if (!execution.has_failed_without_effect()) co_return;
      // A commit across groups stays atomic.
      is_atomic = execution.has_two_phases() ||
                  !falls_back(*queued.command, queued.views(), Attempt::lone, execution.error().code);
      if (!is_atomic) continue;
      if (execution.error().code != ErrorCode::busy || is_last) co_return c.reply.error(execution.error());
    } else {
      // The rights to the keys have been checked.
      NestedReply ran =
          co_await run_nested(c, node, queued, {c.reply.protocol(), c.database, region::kNodeItself});
      const ErrorCode code = ran.reply.outcome().code;
      c.has_lost_writes = c.writes && is_error_of_region(code);
      if (code != ErrorCode::busy || is_last) co_return c.output.append(std::move(ran.reply));
    }
    if (attempt > 1) co_await c.await_tick();
  }
}

Task<> try_blocked_move(Conversation& c, const Node& node, std::optional<KeyView> woken_for, Output& reply) {
  Writer writer(reply, c.reply.protocol(), *node.statistics);
  auto move = transaction_of(*find_command(c.words.front()), {c.words.begin(), c.words.end()}, *node.room);
  if (!move) co_return writer.error(Failure(ErrorCode::busy, kNoRoomForCommands));
  Execution execution(Execution::Kind::blocked_move, std::move(move), c, node);
  execution.note_woken_for(woken_for);
  co_await execution.run(c, reply);
  if (execution.has_failed_without_effect()) writer.error(execution.error());
}

}  // namespace atolldb::resp
