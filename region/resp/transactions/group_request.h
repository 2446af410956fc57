#pragma once
// Builds the request that runs the commands of one group at its coordinator (request_transaction.h), with a
// timeout that allows for the work of these commands.

#include <span>

#include "region/request/request_transaction.h"
#include "region/resp/dispatch/command.h"
#include "region/resp/transactions/transaction_plan.h"

namespace atolldb::resp {

// Commands in the Redis protocol, and the time that they may take beyond that of an ordinary request.
struct GroupCommands {
  Bytes bytes;
  size_t extra_ms = 0;
  size_t value_reads = 0;  // the commands that may read large values

  void add(const QueuedCommand& queued, const Piece& piece);
  // Adds one internal request of a command on several keys, such as SMOVE.
  void add(const region::Request& request);
};

// `name` is the name under which the transaction claims watched keys and locks keys.
region::Request request_of_group(KeyView key, bool writes, GroupCommands&& commands, BytesView name);

// In a cluster with slots, this lets the request use the whole group of `step`, with the user's `rights`.
// Unless the request continues a draft, it waits for all keys that the step names or the transaction watches.
void open_to_group(region::Request& request, const TransactionPlan& plan, const Step& step,
                   const Bytes& rights);

// Caches the sources of the scripts among one key's commands, as EVAL does. Returns a request that looks up
// the script digests which this node does not know. The request need not be sent if it has no arguments.
region::Request lookup_of_texts(const TransactionPlan& plan, const Step& group, const Node& node);
// Adds the sources of the scripts that the commands name by digest, and the scripts' permission to publish.
// Requires: the request has all its other arguments.
void add_scripts(region::Request& request, const TransactionPlan& plan, std::span<const Piece> pieces,
                 const Node& node, const pubsub::Grant& grant);
// Returns the request that finds out whether the group's commands would be refused (arg::IsDryRun).
region::Request dry_run_of(const TransactionPlan& plan, const Step& group);
// Turns a request into a dry run. If the request continues an open draft, the draft and its lock end.
void make_dry(region::Request& request);
bool has_passed_dry_run(const region::Response& response);

}  // namespace atolldb::resp
