#include "region/resp/dispatch/nested_command.h"

#include <utility>

#include "region/request/refusals.h"
#include "region/resp/dispatch/command_run.h"

namespace atolldb::resp {

namespace {

// A coordinator lets a read wait for 0.7 s, so the attempts take about as long as a request's timeout.
constexpr int kReadAttemptsMax = 7;

// Returns the error if the command cannot have a task.
std::optional<Failure> open_task(CommandRun& run, Conversation& outer, const Node& node,
                                 const QueuedCommand& queued, const NestedSetting& setting) {
  const std::vector<BytesView> words = queued.views();
  if (auto refusal = refusal_of_task(*queued.command, words)) return refusal;
  Hold hold(*node.room);
  if (!hold.grow(task_bytes(*queued.command, words))) return Failure(ErrorCode::busy, kNoRoomForCommands);
  Conversation& inner = run.open(std::vector(queued.words), setting.protocol, setting.database, node,
                                 outer.random, std::move(hold));
  inner.is_step = true;
  inner.who = setting.who;
  inner.writes = queued.command->has(Command::kWrite);
  inner.session = outer.session;
  inner.left_out = setting.left_out;
  if (setting.grant != nullptr) inner.grant = *setting.grant;
  return std::nullopt;
}

// The errors that follow a response count as those of the command.
std::function<void(const Response&)> observer_of(const Command& command, Statistics& statistics,
                                                 RefusalCheck& check) {
  return [&](const Response& response) {
    statistics.go_on(command.number);
    check.note(command, response);
  };
}

}  // namespace

Task<NestedReply> run_nested(Conversation& c, const Node& node, const QueuedCommand& queued,
                             NestedSetting setting) {
  const Command& command = *queued.command;
  const std::vector<BytesView> words = queued.views();
  NestedReply out;
  Call call{Words<BytesView>(words), *c.session, node, c.random,
            Writer(out.reply, setting.protocol, *node.statistics)};
  CommandRun run;
  if (const auto fault =
          needs_task(command, words.size()) ? open_task(run, c, node, queued, setting) : std::nullopt) {
    call.reply.error(*fault);
    co_return out;
  }
  const auto note = observer_of(command, *node.statistics, out.check);
  run.begin(command, call, RunsOn::port);
  if (call.later != nullptr) call.later(call.reply, *c.session, node);
  Hold held(*node.room);
  if (call.request && !held.grow(region::bytes_of(*call.request))) {
    call.reply.error(Failure(ErrorCode::busy, kNoRoomForCommands));
  } else if (call.request) {
    const bool wrote = std::exchange(c.writes, command.has(Command::kWrite));
    const region::Who user = std::exchange(c.who, setting.who);
    const bool reads = region::reads_key(call.request->op);
    Response response;
    for (int left = reads ? kReadAttemptsMax : 1; left > 0; --left) {
      response = co_await c.ask(left > 1 ? Request(*call.request) : *std::move(call.request));
      if (!region::is_refused_for_large_replies(response)) break;
    }
    c.writes = wrote;
    c.who = user;
    note(response);
    run.write_reply(std::move(response), call.reply);
  } else if (Conversation* inner = run.conversation()) {
    if (run.is_suspended()) co_await c.await_nested(*inner, note);
    out.is_of_script = inner->has_run;
    out.reply = run.take_reply();
  }
  if (call.later == nullptr) c.session->behind = std::exchange(c.behind, {});
  co_return out;
}

}  // namespace atolldb::resp
