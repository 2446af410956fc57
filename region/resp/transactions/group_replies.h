#pragma once
// Distributes the replies of one group (a transaction's commands on one key) to its pieces, which are
// commands or their parts for that key.

#include <memory>
#include <vector>

#include "region/resp/dispatch/command.h"
#include "region/resp/transactions/transaction_messages.h"
#include "region/resp/transactions/transaction_replies.h"

namespace atolldb::resp {

class GroupReplies {
 public:
  // `plan`, `statistics`, `replies` and `messages` outlive the object.
  GroupReplies(GroupCall&& call, const Step& group, const TransactionPlan& plan, Statistics& statistics,
               TransactionReplies& replies, TransactionMessages& messages);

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

}  // namespace atolldb::resp
