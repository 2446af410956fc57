#pragma once
// Lets the transactions of different nodes share a commit (rule 119, "Forwarded transactions", in
// docs/internals/replication/commit.md).
//
// A node whose transactions meet the locks of others sends them to the coordinator of their *busy key*. That
// node commits them together (shared_commits.h). The decision carries a receipt for each, so a sender that
// loses the response inquires like the sender of any other write.

#include <optional>

#include "region/resp/transactions/locked_groups.h"
#include "region/resp/transactions/shared_commits.h"

namespace atolldb::resp {

// -- The client's node

// Returns the key to which the member is forwarded, or nothing if this node commits it.
std::optional<KeyView> busy_key_of(const SharedCommits::Member& member, const Step& step, const Node& node);
// Afterwards the member is answered, unless this node has to commit it after all.
Task<> forward_commit(Conversation& c, const Node& node, const TransactionPlan& plan,
                      SharedCommits::Member& member, KeyView busy_key);

// -- The busy key's coordinator

// This is the task of a connection without a client. Its output is the encoded response.
Task<> commit_forwarded(Conversation& c, const Node& node, Request forwarded);
Response decode_forwarded_reply(BytesView output);
// Gives each member of the leader's commit its response, and gives the receipts to `locked`. `plan` has the
// commands of all members. Returns false if the replies are too large.
bool try_add_receipts(LockedGroups& locked, const TransactionPlan& plan, const SharedCommits::Member& leader,
                      const Node& node);
// Requires: the member's commit has ended.
Response response_to_forwarded(SharedCommits::Member& member, const Node& node);

}  // namespace atolldb::resp
