#pragma once
// Lets a command on all keys, such as DBSIZE or FLUSHDB, stand between a transaction's commands on keys
// without splitting their commit (rule 24, "Transactions and watches", in
// docs/internals/replication/transactions.md).
//
// The command leaves such a key out of its walk. The key's group has a piece in the command's place instead,
// which asks for the key's type or deletes the key. The command's reply is put together from both parts.
// FLUSHALL leaves out all of a whole database, for which the database's empty key stands.

#include <optional>
#include <vector>

#include "region/resp/dispatch/transaction.h"

namespace atolldb::resp {

// Whether the command is DBSIZE, KEYS, SCAN or RANDOMKEY.
bool lists_keys(const Command& command);
// Whether the command is a well-formed FLUSHDB or FLUSHALL.
bool flushes_keys(const QueuedCommand& queued);

// The words that do the work of such a command for one key, or of FLUSHALL for a whole database.
std::vector<BytesView> words_for_left_out(const Command& command, std::optional<KeyView> key);

// Returns the reply of such a command. replies[0] is the reply of its walk, and the further replies are those
// of words_for_left_out() for `keys`. The transaction names these keys, so its user may see them.
Bytes reply_with_left_out(const QueuedCommand& queued, const std::vector<KeyView>& keys,
                          std::vector<Bytes>&& replies);

}  // namespace atolldb::resp
