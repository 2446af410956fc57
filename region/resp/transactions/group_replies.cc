#include "region/resp/transactions/group_replies.h"

#include <utility>

#include "region/resp/dispatch/refusal_check.h"

namespace atolldb::resp {

GroupReplies::GroupReplies(GroupCall&& call, const Step& group, const TransactionPlan& plan,
                           Statistics& statistics, TransactionReplies& replies, TransactionMessages& messages)
    : plan_(plan), statistics_(statistics), replies_(replies), messages_(messages), call_(std::move(call)) {
  pieces_.reserve(group.pieces.size());
  for (const Piece& piece : group.pieces) (piece.combined_keys > 0 ? combined_ : pieces_).push_back(piece);
}

bool GroupReplies::take(region::Response&& portion) {
  std::vector<Bytes>& values = portion.values;
  const size_t left = pieces_.size() - next_;
  if (!call_.take(portion) || (call_.has_more() ? values.size() >= left : values.size() != left))
    return false;
  for (const Piece& piece : std::exchange(combined_, {})) replies_.set(piece, Output());
  for (Bytes& reply : values) set_next(std::move(reply));
  return true;
}

void GroupReplies::set_next(Bytes&& reply) {
  const bool of_script = (plan_.commands()[next_command()].command->flags & Command::kScript) != 0;
  const bool had_messages = of_script && messages_.take_from_script(next_command(), reply);
  if (!of_script && reply.starts_with('-'))
    if (const Output error = decode_reply(Bytes(reply)); RefusalCheck().refusal_in(error))
      refusal_ = Failure(error);
  count_call(reply);
  const Piece& piece = pieces_[next_++];
  const bool is_large = !had_messages && reply.size() >= region::kLargeReplyBytes;
  if (is_large || (reply.empty() && large_)) {
    if (is_large) large_ = std::make_shared<const Bytes>(std::move(reply));
    return replies_.set(piece, large_);
  }
  replies_.set(piece, decode_reply(std::move(reply)));
}

void GroupReplies::fail(const Failure& error, bool reaches_client) {
  const auto shared = std::make_shared<const Bytes>(error.reply().joined());
  for (const Piece& piece : std::exchange(combined_, {})) replies_.set(piece, shared);
  for (; !is_complete(); ++next_) {
    if (reaches_client) count_call(*shared);
    replies_.set(pieces_[next_], shared);
  }
}

void GroupReplies::count_call(BytesView reply) const {
  const Piece& piece = pieces_[next_];
  if (piece.key_word > 1 || piece.left_out != 0) return;
  const uint16_t command = plan_.commands()[piece.command].command->number;
  plan_.is_lone() ? statistics_.go_on(command) : statistics_.begin(command);
  if (reply.starts_with('-')) statistics_.fail(reply.substr(1, reply.find('\r') - 1));
}

}  // namespace atolldb::resp
