#include "region/resp/connection/pipelined_exec.h"

#include <memory>
#include <utility>

#include "region/resp/connection/request_order.h"
#include "region/resp/dispatch/one_group.h"
#include "region/resp/dispatch/script_call.h"
#include "region/resp/transactions/execution.h"

namespace atolldb::resp {

namespace {

// Larger transactions gain little from sharing a round trip, and many of them would fill the node's memory.
constexpr size_t kPipelinedCommandsMax = 64, kPipelinedBytesMax = 64U << 10;
constexpr size_t kReplyBytesOfTurn = 1U << 20;

// Every request after the first publishes a message or fetches replies, and waits for its turn.
Task<> run_in_pipeline(Conversation& c, std::unique_ptr<Execution> execution) {
  c.takes_turns = true;
  while (!execution->is_written()) {
    if (c.output.size() > kReplyBytesOfTurn) co_await c.ask(request_of(Op::ping, {}));
    if (execution->write_next(c.output)) continue;
    execution->begin_step(true);
    co_await execution->routine(c);
    execution->end_step({}, false, {});
  }
}

}  // namespace

std::optional<KeyView> group_of_pipelined_exec(const Session& session, const Node& node) {
  const std::vector<QueuedCommand>& commands = session.queued->commands();
  if (!node.placement.by_slots || !node.cluster_has(Ability::transactions) ||
      writes_weakly(session.w, node) || session.subscriber || !session.watched.tokens.empty() ||
      commands.size() > kPipelinedCommandsMax || session.queued->bytes() > kPipelinedBytesMax)
    return std::nullopt;
  std::optional<KeyView> group;
  for (const QueuedCommand& queued : commands) {
    const Command& command = *queued.command;
    if (command.has(Command::kPublishes)) continue;
    const std::optional<KeyView> key =
        key_of_sole_group(command, queued.views(), session.database, node.placement);
    if (!key || (group && node.placement.group_of(*key) != *group) || is_atolls_own(command))
      return std::nullopt;
    if (command.has(Command::kByDigest) && node.scripts->find(lower(queued.words[1])) == nullptr)
      return std::nullopt;
    if (command.has(Command::kScript) &&
        ScriptCall(Words<Bytes>(queued.words), session.database, node.placement)
            .needs_probe_in_transaction(command, node))
      return std::nullopt;
    group = node.placement.group_of(*key);
  }
  return group;
}

Task<> begin_pipelined_exec(Conversation& c, Session& session, const Node& node) {
  c.names_databases = true;
  for (const QueuedCommand& queued : session.queued->commands()) {
    c.writes = c.writes || queued.command->has(Command::kWrite);
    if (queued.command->entry != EntryKind::none) c.entry = EntryKind::script;
  }
  return run_in_pipeline(c, std::make_unique<Execution>(session, node));
}

}  // namespace atolldb::resp
