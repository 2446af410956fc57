#include "region/resp/connection/hang_up.h"

#include <algorithm>

namespace atolldb::resp {

namespace {

constexpr uint64_t kFlagsOfEffects = Command::kWrite | Command::kScript | Command::kPublishes;

bool is_queued_read(const QueuedCommand& queued) {
  return (queued.command->flags & (Command::kReadOnly | kFlagsOfEffects)) == Command::kReadOnly;
}

bool overwrites_items(const QueuedCommand& queued) {
  const Command& command = *queued.command;
  if (!command.has(Command::kWrite)) return false;
  return command.has(Command::kRepeatable) ||
         (command.flags_with != nullptr && command.has(Command::kRepeatable, queued.views()));
}

// Reads and writes must not be mixed, because a repeated read would miss what the first attempt has removed.
bool is_harmless_to_repeat(const Transaction& transaction) {
  return std::ranges::all_of(transaction.commands(), is_queued_read) ||
         std::ranges::all_of(transaction.commands(), overwrites_items);
}

// A Celery worker sends these commands whenever it reconnects. They maintain its routing table, and look for
// abandoned jobs under a lock that expires by itself. The keys may have a prefix.
bool is_celery_bookkeeping(const Command& command, const std::vector<BytesView>& words) {
  const size_t key_at = command.has(Command::kScript) ? 3 : 1;
  if (!command.has(Command::kOfCelery) || key_at >= words.size()) return false;
  const BytesView key = words[key_at];
  if (key.ends_with("unacked_mutex")) return command.is_in("string") || command.has(Command::kScript);
  if (words[0].size() == 3) return false;  // This spares SET the search in its key.
  if (key.ends_with("unacked_index")) return command.is_in("sorted-set");
  return key.find("_kombu.binding.") != BytesView::npos && command.is_in("set");
}

bool survives_reconnect(const Session& session) {
  return session.watched.tokens.empty() && !session.watched.failed && !session.continued && session.r == 0 &&
         session.w == 0 && session.regions <= 1 && !session.subscriber;
}

}  // namespace

// A pipeline that arrives in pieces looks like several pipelines. That does not matter for a transaction,
// which redis-py sends as a pipeline of its own. A pop can end any pipeline, so all earlier writes count
// against it.
void HangUp::note_command(const Command& command, const std::vector<BytesView>& words,
                          const Session& session) {
  ++pipeline_commands_;
  const bool executes = session.queued && command.control == Control::exec;
  const bool pops = (command.flags & (Command::kBlocks | Command::kOneGroup)) == Command::kBlocks &&
                    BytesView(command.group) != "stream";
  is_safe_ = (executes ? is_harmless_to_repeat(*session.queued)
                       : (pops && only_pops_) || is_celery_bookkeeping(command, words)) &&
             !has_pipeline_written_ && survives_reconnect(session);
  if (!executes && (command.flags & kFlagsOfEffects) == 0) return;
  has_pipeline_written_ = true;
  only_pops_ = only_pops_ && pops;
}

// Libraries such as ioredis repeat only the unanswered commands, so a close serves them better than errors.
bool HangUp::may_repeat_writes(const Session& session, bool has_more) const {
  if (only_pops_ && (is_safe_ || !has_pipeline_written_)) return false;
  const std::string& library = session.lib_name;
  return library.empty() ? has_more
                         : library.starts_with("redis-py") || library.starts_with("go-redis") ||
                               library.starts_with("redis-rb");
}

}  // namespace atolldb::resp
