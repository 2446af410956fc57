#pragma once
// Brings flushes into the audit trail. A command is recorded before it deletes anything, because a flush that
// fails may have deleted most keys. A script flushes at its coordinator, which records that under the sender
// that the request names. A notice among the script's messages (script_messages.h) makes the client's node
// record that the flush has been committed.

#include <vector>

#include "region/resp/dispatch/command.h"
#include "region/services/pubsub/topics.h"

namespace atolldb::resp {

inline bool is_flush_command(const Command& command) { return command.has(Command::kAllKeys); }
// Requires: `words` are those of a flush command.
void note_flush(const Node& node, const Session& session, const std::vector<BytesView>& words);
// Requires: the session is about to execute its transaction.
void note_queued_flushes(const Node& node, const Session& session);
// Corrects that record after the transaction has ended without any effect.
void note_aborted_flushes(const Node& node, const Session& session, const Transaction& transaction);

// No client can publish a message of this kind. publish_request() turns it into a report.
pubsub::Message flush_notice(uint8_t database);

}  // namespace atolldb::resp
