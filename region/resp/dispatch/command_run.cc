#include "region/resp/dispatch/command_run.h"

namespace atolldb::resp {

size_t task_bytes(const Command& command, const std::vector<BytesView>& words) {
  constexpr size_t kOfRequest = sizeof(Request) + sizeof(Response);
  size_t bytes =
      sends_portions(command) ? kOfRequest + words.size() * sizeof(Bytes) : words.size() * kOfRequest;
  for (const BytesView word : words) bytes += sizeof(Bytes) + 2 * word.size();
  return bytes;
}

std::optional<Failure> refusal_of_task(const Command& command, const std::vector<BytesView>& words) {
  constexpr size_t kTaskArgumentsMax = 128U << 10;
  if (sends_portions(command) || words.size() <= kTaskArgumentsMax) return std::nullopt;
  return Failure(ErrorCode::too_large, "found " + std::to_string(words.size()) +
                                           " arguments, expected at most " +
                                           std::to_string(kTaskArgumentsMax) +
                                           " in a command of several keys" + note_of_last_key(words));
}

Conversation& CommandRun::open(std::vector<Bytes>&& words, Protocol protocol, uint8_t database,
                               const Node& node, Prng& random, Hold&& hold) {
  conversation_ =
      std::make_unique<Conversation>(std::move(words), protocol, random, *node.statistics, std::move(hold));
  conversation_->database = database;
  return *conversation_;
}

void CommandRun::begin(const Command& command, Call& call, RunsOn site) {
  if (command.routine != nullptr) return begin_coroutine(command, call, site);
  command.run(call);
  if (!call.request) return call.task != nullptr ? continue_as_task(call) : void();
  call.request->key.move_to(call.session.database);
  render_ = call.render;
  option_ = call.option;
  constexpr uint64_t kLooksUp = Command::kReadOnly | Command::kReadsValues;
  if (site == RunsOn::write_buffer && may_remove_many(*call.request))
    return begin_coroutine(command, call, site);
  if (!command.has(kLooksUp | Command::kSplitsItems)) return;
  if (comes_in_portions(command, call.words.size())) return begin_coroutine(command, call, site);
  if (command.has(kLooksUp)) lookup_ = call.request->op;
  lookup_database_ = call.session.database;
}

void CommandRun::continue_as_task(Call& call) {
  Conversation& c =
      open({}, call.reply.protocol(), call.session.database, call.node, call.random, Hold(*call.node.room));
  c.run(call.task(c, call.node));
}

void CommandRun::begin_coroutine(const Command& command, Call& call, RunsOn site) {
  // Portions take their items from the request, and need only the command's name and key.
  const auto end = call.request ? call.words.begin() + 2 : call.words.end();
  if (!conversation_)
    open({call.words.begin(), end}, call.reply.protocol(), call.session.database, call.node, call.random,
         Hold(*call.node.room));
  if (!call.request) return begin(command, call.node, site);
  conversation_->runs_on = site;
  conversation_->run(in_portions(*conversation_, std::move(*call.request), render_, option_));
  call.request.reset();
}

void CommandRun::begin(const Command& command, const Node& node, RunsOn site) {
  Conversation& c = *conversation_;
  c.runs_on = site;
  c.counts_lookups = command.has(Command::kReadOnly);
  c.run(command.routine(c, node));
}

}  // namespace atolldb::resp
