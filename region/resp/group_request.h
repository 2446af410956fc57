#pragma once
// Builds the request that runs the commands of one key at its coordinator (request_transaction.h), with a
// timeout that allows for the work of these commands.

#include <span>

#include "region/request/request_transaction.h"
#include "region/resp/dispatch/command.h"
#include "region/resp/transaction_plan.h"

namespace atolldb::resp {

// Commands in the Redis protocol, and the time that they may take beyond that of an ordinary request.
struct GroupCommands {
  Bytes bytes;
  size_t extra_ms = 0;
  size_t value_reads = 0;  // the commands that may read large values

  void add(const QueuedCommand& queued, const Piece& piece, KeyView key);
  // Adds a request of a command on several keys.
  void add(const region::Request& request);
};

// `name` names the transaction's claims and holds.
region::Request request_of_group(KeyView key, bool writes, GroupCommands&& commands, BytesView name);

// Remembers the sources of the group's scripts, as EVAL does. The returned request names the digests that are
// unknown here, and need not be sent if it names none.
region::Request lookup_of_texts(const TransactionPlan& plan, const Step& group, const Node& node);
// Adds the sources of the scripts that the pieces name by their digests, and lets the scripts publish.
// Requires: the request has all its other arguments.
void add_scripts(region::Request& request, const TransactionPlan& plan, std::span<const Piece> pieces,
                 const Node& node, const pubsub::Grant& grant);

}  // namespace atolldb::resp
