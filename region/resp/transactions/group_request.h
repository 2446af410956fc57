#pragma once
// Turns a step of a transaction into a GroupCall, with a timeout that allows for the work of its commands.

#include <span>

#include "region/resp/dispatch/command.h"
#include "region/resp/transactions/transaction_plan.h"

namespace atolldb::resp {

void add_piece(GroupCall& call, const QueuedCommand& queued, const Piece& piece);
// Returns the call with the step's commands, except those that combine keys (held_keys.h).
GroupCall call_of_step(const TransactionPlan& plan, const Step& step, BytesView name);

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
// Makes a request only find out whether it would be refused. If it continues a draft, the draft and its lock
// end.
void make_dry(region::Request& request);
bool has_passed_dry_run(const region::Response& response);

}  // namespace atolldb::resp
