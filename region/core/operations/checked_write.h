#pragma once
// Runs a checked write (region/request/write_checks.h) as the steps of a transaction: it reads the reply
// record, reads the target of the preconditions, performs the write, and writes the record. The transaction
// makes these steps atomic. Owned by Batch.

#include <memory>
#include <optional>

#include "crdt/replica/replica.h"
#include "region/request/request_transaction.h"

namespace atolldb::region {

// `commands` performs the write if that is a Redis command.
std::unique_ptr<TransactionCommands> begin_checked_write(std::unique_ptr<TransactionCommands> commands);

// Returns whether a stored key is a reply record of format 12, which listings and backups omit.
bool is_unmarked_record(crdt::Replica& data, KeyView key);
// Fails if version 0.4 has stored the key by its own hash, although the key now has the place of a reply
// record. The key would otherwise look absent.
Status check_not_displaced(crdt::Replica& data, KeyView key);

// Gives the response of a checked write that has just run the context of the string that `update` writes.
void add_written_context(const Request& transaction, const Dot& update, Response& response);
// Returns the update of the original request, if the response replays a reply.
std::optional<Dot> replayed_update(const Request& transaction, const Response& response);

}  // namespace atolldb::region
