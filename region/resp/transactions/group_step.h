#pragma once
// Turns the commands of one group into a GroupCall, with a timeout that allows for the work of its commands.

#include <memory>
#include <span>
#include <vector>

#include "region/resp/dispatch/command.h"
#include "region/resp/transactions/transaction_messages.h"
#include "region/resp/transactions/transaction_replies.h"

namespace atolldb::resp {

void add_piece(GroupCall& call, const QueuedCommand& queued, const Piece& piece);
// Requires: no command of the group combines keys.
GroupCall call_of_group(const TransactionPlan& plan, const GroupCommands& group, BytesView name);

// In a cluster with slots, this lets the request use its whole group, with the user's `rights`. Unless the
// request continues a draft, it waits for all keys that the commands name or the transaction watches.
void open_to_group(region::Request& request, const TransactionPlan& plan, const GroupCommands& group,
                   const Bytes& rights);
// Does the same for several groups of one database and partition.
void open_to_groups(region::Request& request, const TransactionPlan& plan,
                    std::span<const GroupCommands* const> groups, const Bytes& rights);
// Makes the next command of a wide request use this group, and only the keys to which the group is confined.
void add_group_marker(GroupCall& call, const GroupCommands& group);

// Caches the sources of the scripts among one key's commands, as EVAL does. Returns a request that looks up
// the script digests which this node does not know. The request need not be sent if it has no arguments.
region::Request lookup_of_texts(const TransactionPlan& plan, const GroupCommands& group, const Node& node);
// Adds the sources of the scripts that the commands name by digest, and the scripts' permission to publish.
// Requires: the request has all its other arguments.
void add_scripts(region::Request& request, const TransactionPlan& plan, std::span<const Piece> pieces,
                 const Node& node, const pubsub::Grant& grant);

// Distributes the replies of that call to the group's pieces, which are commands or their parts for one key.
class GroupReplies {
 public:
  // `plan`, `statistics`, `replies` and `messages` outlive the object.
  GroupReplies(GroupCall&& call, const GroupCommands& group, const TransactionPlan& plan,
               Statistics& statistics, TransactionReplies& replies, TransactionMessages& messages);

  // Takes the next portion of replies. Returns false, and takes nothing, if their number is wrong.
  bool take(region::Response&& portion);
  // Gives the error to all pieces without a reply. The statistics count it only if it reaches the client.
  void fail(const Failure& error, bool reaches_client = true);

  // Returns the latest reply that is a refusal (refusal_check.h), if there is one.
  const Failure& refusal() const { return refusal_; }
  bool is_complete() const { return next_ == pieces_.size(); }
  // Requires: !is_complete().
  uint32_t next_command() const { return pieces_[next_].command; }
  region::Request next_request() { return call_.next_request(); }

 private:
  void set_next(Bytes&& reply);
  void count_call(BytesView reply) const;

  const TransactionPlan& plan_;
  Statistics& statistics_;
  TransactionReplies& replies_;
  TransactionMessages& messages_;
  GroupCall call_;
  std::vector<Piece> pieces_;    // the pieces that get a reply from the coordinator
  std::vector<Piece> combined_;  // pieces of commands like SMOVE, kept until the group is known to have run
  size_t next_ = 0;              // the index in `pieces_` of the next piece to get a reply
  Failure refusal_;
  std::shared_ptr<const Bytes> large_;  // the latest large reply, which an empty reply stands for
};

// Counts a command of the plan, and its error, after a coordinator or another node has run the command.
void count_reply(Statistics& statistics, const TransactionPlan& plan, uint32_t index, BytesView reply);

}  // namespace atolldb::resp
