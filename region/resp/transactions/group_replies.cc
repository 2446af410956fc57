#include "region/resp/transactions/group_replies.h"

#include <utility>

#include "region/resp/dispatch/refusal_check.h"

namespace atolldb::resp {

namespace {
// The timeout is long, because a portion has up to 24 MiB, and a timeout loses replies of executed commands.
constexpr uint32_t kPortionDeadlineMs = 30'000;
}  // namespace

GroupReplies::GroupReplies(const Step& group, const TransactionPlan& plan, Statistics& statistics,
                           TransactionReplies& replies, TransactionMessages& messages)
    : plan_(plan), statistics_(statistics), replies_(replies), messages_(messages), key_(group.key) {
  pieces_.reserve(group.pieces.size());
  for (const Piece& piece : group.pieces) (piece.combined_keys > 0 ? combined_ : pieces_).push_back(piece);
}

bool GroupReplies::take(region::Response&& portion) {
  std::vector<Bytes>& values = portion.values;
  const size_t left = pieces_.size() - next_;
  const bool has_more = !portion.value.empty();
  if (has_more ? values.empty() || values.size() > left : values.size() != left) return false;
  for (const Piece& piece : std::exchange(combined_, {})) replies_.set(piece, Output());
  if (!begun_.empty()) values.front() = std::move(begun_.append(values.front()));
  begun_.clear();
  if (has_more) {
    begun_ = std::move(values.back());
    values.pop_back();
  }
  cursor_ = std::move(portion.value);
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

region::Request GroupReplies::request_for_more() const {
  region::Request request;
  request.op = region::Op::transaction_replies;
  request.key = Key(key_);
  request.args = {cursor_};
  request.deadline_ms = kPortionDeadlineMs;
  return request;
}

void GroupReplies::count_call(BytesView reply) const {
  const Piece& piece = pieces_[next_];
  if (piece.key_word > 1 || piece.left_out != 0) return;
  const uint16_t command = plan_.commands()[piece.command].command->number;
  plan_.is_lone() ? statistics_.go_on(command) : statistics_.begin(command);
  if (reply.starts_with('-')) statistics_.fail(reply.substr(1, reply.find('\r') - 1));
}

}  // namespace atolldb::resp
