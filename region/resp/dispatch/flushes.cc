#include "region/resp/dispatch/flushes.h"

#include <algorithm>

#include "region/resp/dispatch/conflicts.h"
#include "region/resp/dispatch/key_walk.h"

namespace atolldb::resp {

namespace {
void record_flush(const Node& node, const Session& session, const std::vector<Bytes>& words,
                  int64_t database) {
  const bool with_journals = !session.queued && is_flush_with_journals(words);
  if (!node.note_flush || (!is_flush(words) && !with_journals)) return;
  const std::string what = !find_command(words.front())->has(Command::kWalksDatabase)
                               ? "FLUSHALL"
                               : "FLUSHDB for database " + std::to_string(database);
  node.note_flush(*node.access, session,
                  "sent " + what + (session.queued ? " in a transaction" : "") +
                      (with_journals ? " with the conflict journals" : ""));
}
}  // namespace

void note_flush(const Node& node, const Session& session, const std::vector<BytesView>& words) {
  record_flush(node, session, {words.begin(), words.end()}, session.database);
}

void note_queued_flushes(const Node& node, const Session& session) {
  const std::vector<QueuedCommand>& all = session.queued->commands();
  if (std::ranges::none_of(all, [](const QueuedCommand& one) { return is_flush_command(*one.command); }))
    return;
  uint8_t database = session.database;
  for (const QueuedCommand& queued : all) {
    if (is_flush_command(*queued.command)) record_flush(node, session, queued.words, database);
    database = queued.database_after(database);
  }
}

void note_aborted_flushes(const Node& node, const Session& session, const Transaction& transaction) {
  const auto flushes = [](const QueuedCommand& one) {
    return is_flush_command(*one.command) && is_flush(one.words);
  };
  if (node.note_flush && std::ranges::any_of(transaction.commands(), flushes))
    node.note_flush(*node.access, session, "flushed nothing, because the transaction was aborted");
}

pubsub::Message flush_notice(uint8_t database) {
  return {pubsub::Kind::pattern, {}, "ran FLUSHDB for database " + std::to_string(database) + " in a script"};
}

}  // namespace atolldb::resp
