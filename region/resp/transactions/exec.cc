#include "region/resp/transactions/exec.h"

#include <utility>

#include "region/request/quorums.h"
#include "region/resp/dispatch/flushes.h"
#include "region/resp/dispatch/one_group.h"
#include "region/resp/dispatch/rights.h"
#include "region/resp/dispatch/script_call.h"
#include "region/resp/transactions/execution.h"

namespace atolldb::resp {

namespace {

// Larger transactions gain little from sharing a round trip, and many of them would fill the node's memory.
constexpr size_t kPipelinedCommandsMax = 64, kPipelinedBytesMax = 64U << 10;

// The rights may have changed since the commands were queued. They are checked here for the last time,
// because a transaction that has begun is finished.
std::optional<std::string> why_not_executed(const Session& session, const Node& node) {
  if (!session.queued) return "ERR EXEC without MULTI";
  if (session.queued->is_refused()) return "EXECABORT Transaction discarded because of previous errors.";
  if (node.access->is_open()) return std::nullopt;
  for (const QueuedCommand& queued : session.queued->commands())
    if (const auto fault = check_rights(node, session, *queued.command, queued.views()))
      return "EXECABORT Transaction discarded because of: " + fault->text;
  return std::nullopt;
}

Task<> execute(Conversation& c, const Node& node, Execution::Kind kind) {
  Session& session = *c.session;
  if (const auto fault = why_not_executed(session, node); fault || session.watched.failed) {
    if (session.queued) session.drop_transaction();
    co_return fault ? c.reply.error(*fault) : c.reply.null_array();
  }
  note_queued_flushes(node, session);
  Execution execution(kind, std::move(session.queued), c, node);
  c.streams_reply = true;
  co_await execution.run(c, c.output);
  if (execution.is_aborted()) note_aborted_flushes(node, session, execution.transaction());
  c.has_run = execution.has_run_any();
  c.has_lost_writes = execution.has_lost_writes();
}

}  // namespace

Task<> run_exec(Conversation& c, const Node& node) { return execute(c, node, Execution::Kind::exec); }

std::optional<KeyView> group_of_pipelined_exec(const Session& session, const Node& node) {
  if (!session.queued) return std::nullopt;
  const std::vector<QueuedCommand>& commands = session.queued->commands();
  if (!node.placement.by_slots || !node.cluster_has(Ability::transactions) ||
      region::writes_weakly(session.w, node) || session.subscriber || !session.watched.tokens.empty() ||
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

Task<> run_joined_exec(Conversation& c, const Node& node) {
  for (const QueuedCommand& queued : c.session->queued->commands()) {
    const Command& command = *queued.command;
    if (!c.sole_group && !command.has(Command::kPublishes))
      if (const auto key = key_of_sole_group(command, queued.views(), c.database, node.placement))
        c.sole_group.emplace(node.placement.group_of(*key));
    c.writes = c.writes || command.has(Command::kWrite);
    if (command.entry != EntryKind::none) c.entry = EntryKind::script;
  }
  return execute(c, node, Execution::Kind::joined_exec);
}

}  // namespace atolldb::resp
