#pragma once
// A lone command is a command outside MULTI that runs as a transaction of its own, because its ordinary task
// would let other clients in between its requests (docs/internals/replication/transactions.md, rule 24).

#include <memory>
#include <vector>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// Copies the command. Returns nullptr if it finds no room.
std::shared_ptr<const Transaction> transaction_of(const Command& command, const std::vector<BytesView>& words,
                                                  Room& room);

// Makes each attempt in its turn. An attempt that has failed with BUSY is repeated. A command that no
// transaction can hold falls back to its ordinary task, if that is allowed.
Task<> run_lone(Conversation& c, const Node& node, std::shared_ptr<const Transaction> lone);

// Runs the conversation's command once, for a blocked client that may go on waiting. `woken_for` is the key
// for which the client has been woken.
Task<> try_blocked_move(Conversation& c, const Node& node, std::optional<KeyView> woken_for, Output& reply);

}  // namespace atolldb::resp
