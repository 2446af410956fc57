#include "region/resp/connection/command_timer.h"

#include "region/services/slow/slow_log.h"

namespace atolldb::resp {
namespace {

// A sharded channel counts as a key elsewhere, but other rights apply to it.
BytesView key_to_log(const Command& command, std::span<const BytesView> words) {
  if (command.keys.empty() || command.has(Command::kPublishes | Command::kSubscribes)) return {};
  if (command.first_key == 1) return words[1];
  const KeyRange keys = find_keys(command.keys.front(), words);
  return keys.begin < keys.end && !keys.is_malformed ? words[keys.begin] : BytesView();
}

BytesView key_to_log(const Transaction* transaction) {
  if (transaction == nullptr) return {};
  for (const QueuedCommand& queued : transaction->commands())
    if (queued.command->first_key == 1)
      return key_to_log(*queued.command, std::array<BytesView, 2>{queued.words[0], queued.words[1]});
  return {};
}

}  // namespace

slow::Ticket CommandTimer::begin(const Command& command, std::span<const BytesView> words,
                                 const Session& session, Instant began) const {
  if (node_.slow_log == nullptr || command.has(Command::kOnCopies)) return nullptr;
  const BytesView key =
      command.control == Control::exec ? key_to_log(session.queued.get()) : key_to_log(command, words);
  slow::Ticket ticket = node_.slow_log->begin(command.name, {key, session.database}, began);
  if (began < node_.statistics->now()) node_.slow_log->charge(*ticket);
  return ticket;
}

void CommandTimer::note_reply(const slow::Ticket& ticket) const {
  if (ticket) node_.slow_log->charge(*ticket);
}

void CommandTimer::end(const slow::Ticket& ticket, const Session& session) const {
  if (!ticket || !node_.slow_log->is_slow(*ticket)) return;
  node_.slow_log->add(*ticket, {session.endpoint.port, session.endpoint.peer, session.name,
                                node_.access->user_of(session.who)});
}

}  // namespace atolldb::resp
