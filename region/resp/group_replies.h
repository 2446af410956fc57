#pragma once
// Hands the replies of one group to the pieces that they answer. Many or large replies arrive in several
// portions (request_transaction.h).

#include <memory>
#include <vector>

#include "region/request/request_transaction.h"
#include "region/resp/dispatch/command.h"
#include "region/resp/transaction_messages.h"
#include "region/resp/transaction_replies.h"

namespace atolldb::resp {

class GroupReplies {
 public:
  // `plan`, `statistics`, `replies` and `messages` outlive the object.
  GroupReplies(const Step& group, const TransactionPlan& plan, Statistics& statistics,
               TransactionReplies& replies, TransactionMessages& messages);

  // Takes the next portion. Returns false, and takes nothing, if it has too many or too few replies.
  bool take(region::Response&& portion);
  // Gives the error to all pieces that have no reply yet. It is counted only if it reaches the client.
  void fail(const Bytes& error, bool reaches_client = true);

  bool is_complete() const { return next_ == pieces_.size(); }
  // Both require: !is_complete().
  uint32_t next_command() const { return pieces_[next_].command; }
  region::Request request_for_more() const;

 private:
  void set_next(Bytes&& reply);
  void count_call(BytesView reply) const;

  const TransactionPlan& plan_;
  Statistics& statistics_;
  TransactionReplies& replies_;
  TransactionMessages& messages_;
  KeyView key_;
  std::vector<Piece> pieces_;    // the pieces that get a reply from the coordinator
  std::vector<Piece> combined_;  // The combined pieces wait here until the group is known to have run.
  size_t next_ = 0;              // an index into `pieces_`
  Bytes begun_;                  // the beginning of that piece's reply
  Bytes cursor_;
  std::shared_ptr<const Bytes> large_;  // An empty reply repeats this one.
};

}  // namespace atolldb::resp
