#include "region/resp/transactions/transaction_replies.h"

#include <algorithm>
#include <utility>

#include "region/resp/dispatch/command.h"
#include "region/resp/transactions/left_out.h"

namespace atolldb::resp {

namespace {

bool is_error(const Bytes& reply) { return reply.starts_with('-'); }

// If a write has succeeded for only some keys, the reply is UNKNOWN, because other errors imply no effect.
Bytes error_of_split(const Command& command, const std::vector<Bytes>& replies) {
  const Bytes& first = *std::ranges::find_if(replies, is_error);
  const auto done = std::ssize(replies) - std::ranges::count_if(replies, is_error);
  const auto unknown = std::ranges::find_if(
      replies, [](const Bytes& one) { return decode_outcome(one).code == ErrorCode::unknown; });
  if (done == 0 || !command.has(Command::kWrite)) return unknown != replies.end() ? *unknown : first;
  return "-UNKNOWN done for " + std::to_string(done) + " of " + std::to_string(replies.size()) +
         " keys, and not for others: " + first.substr(1);
}

// Merges the replies for single keys: MSET answers OK, MGET an array of the values, and the others a count.
Output reply_of_split(const Command& command, std::vector<Bytes>&& replies, bool keeps_values) {
  constexpr BytesView kArrayOfOne = "*1\r\n";
  Output out;
  const auto has_value = [&](const Bytes& one) { return one.starts_with(kArrayOfOne); };
  const bool has_values = std::ranges::any_of(replies, has_value);
  if (std::ranges::any_of(replies, is_error) && !(has_values && keeps_values)) {
    out = decode_reply(error_of_split(command, replies));
  } else if (replies.front().starts_with('+')) {
    out.append(std::move(replies.front()));
  } else if (has_values) {
    out.append("*" + std::to_string(replies.size()) + "\r\n");
    for (Bytes& reply : replies)
      out.append(std::move(reply.erase(0, has_value(reply) ? kArrayOfOne.size() : 0)));
  } else {
    out.append(":" + std::to_string(std::ranges::count(replies, ":1\r\n")) + "\r\n");
  }
  return out;
}

}  // namespace

TransactionReplies::TransactionReplies(const std::vector<QueuedCommand>& commands, Room& room)
    : commands_(commands), replies_(commands.size()), hold_(room) {
  for (size_t index = 0; index < commands.size(); ++index)
    if (commands[index].command->has(Command::kWrite)) last_write_ = index;
}

void TransactionReplies::set(const Piece& piece, Output&& reply) {
  hold(piece.command, reply.size());
  if (left_out_.contains(piece.command)) return set_part_of_walk(piece, std::move(reply));
  Reply& whole = replies_[piece.command];
  if (piece.key_word == 0) {
    whole.own = std::move(reply);
    whole.is_set = true;
    return;
  }
  const QueuedCommand& queued = commands_[piece.command];
  const auto step = static_cast<size_t>(queued.command->key_step);
  Split& split = splits_[piece.command];
  const bool is_combined = piece.combined_keys > 0;
  split.replies.resize(is_combined ? piece.combined_keys : (queued.words.size() - 1) / step);
  split.replies[is_combined ? split.arrived : (piece.key_word - 1) / step] = std::move(reply).joined();
  if (++split.arrived < split.replies.size()) return;
  // The groups that have succeeded may have deleted what the command has read, so no error may replace it.
  const bool keeps_values = piece.command < last_write_ && !queued.command->has(Command::kWrite) &&
                            !std::ranges::all_of(split.replies, is_error);
  if (!is_combined || (std::ranges::any_of(split.replies, is_error) && !keeps_values))
    whole.own = reply_of_split(*queued.command, std::move(split.replies), keeps_values);
  whole.is_set = true;
  splits_.erase(piece.command);
}

void TransactionReplies::expect_left_out(uint32_t command, const std::vector<KeyView>& keys) {
  left_out_[command] = keys;
}

void TransactionReplies::set_part_of_walk(const Piece& piece, Output&& reply) {
  const std::vector<KeyView>& keys = left_out_.at(piece.command);
  Split& split = splits_[piece.command];
  split.replies.resize(1 + keys.size());
  split.replies[piece.left_out] = std::move(reply).joined();
  if (++split.arrived < split.replies.size()) return;
  Reply& whole = replies_[piece.command];
  whole.own = decode_reply(reply_with_left_out(commands_[piece.command], keys, std::move(split.replies)));
  whole.is_set = true;
  splits_.erase(piece.command);
  left_out_.erase(piece.command);
}

void TransactionReplies::set(const Piece& piece, const std::shared_ptr<const Bytes>& reply) {
  if (piece.key_word != 0 || left_out_.contains(piece.command))
    return set(piece, decode_reply(Bytes(*reply)));
  if (std::exchange(last_shared_, reply.get()) != reply.get()) hold(piece.command, reply->size());
  replies_[piece.command].shared = reply;
  replies_[piece.command].is_set = true;
}

void TransactionReplies::set_combined(uint32_t command, Output&& reply) {
  hold(command, reply.size());
  replies_[command].own = std::move(reply);
}

void TransactionReplies::hold(uint32_t command, size_t bytes) {
  if (hold_.grow(bytes))
    replies_[command].held += bytes;
  else
    is_overfull_ = is_overfull_ || command != written_;
}

void TransactionReplies::write_next(Output& output) {
  Reply reply = std::exchange(replies_[written_++], {});
  hold_.shrink_to(hold_.bytes() - reply.held);
  output.append(reply.shared ? decode_reply(Bytes(*reply.shared)) : std::move(reply.own));
}

}  // namespace atolldb::resp
