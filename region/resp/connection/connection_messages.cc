// A connection's part in pub/sub: the order of its commands around messages, and the messages that it gets.

#include <algorithm>
#include <array>
#include <utility>

#include "region/resp/connection/connection.h"
#include "region/resp/dispatch/channels.h"
#include "region/resp/transactions/execution.h"

namespace atolldb::resp {

namespace {
bool may_change_user(const Command& command) { return command.has(Command::kAuthenticates); }
}  // namespace

// A message must not overtake the writes that it announces. The broker keeps the order of a run of PUBLISH
// commands by itself. A subscriber must not get messages in a new protocol before the reply to HELLO, and
// its subscriptions must be confirmed before AUTH ends them.
bool Connection::follows_for_messages(const Command& command) const {
  if ((command.flags & Command::kPublishes) == 0) return session_.subscriber && may_change_user(command);
  return (all_commands()[slots_.back().command].flags & Command::kPublishes) == 0;
}

std::optional<std::string> Connection::why_not_with_messages(const Command& command) const {
  const BytesView name = command.name;
  const bool subscribes = (command.flags & Command::kSubscribes) != 0;
  if (session_.queued) {
    // A change of user may end subscriptions, and the reply to EXEC has no place for their confirmations.
    if (subscribes || (session_.subscriber && may_change_user(command) && !node_.access->is_open()))
      return "NOTOFFERED '" + Bytes(name) +
             "' cannot be part of a transaction; send it before MULTI or after EXEC";
    return (command.flags & Command::kPublishes) != 0 ? why_no_messages(node_) : std::nullopt;
  }
  if (subscribes || session_.protocol == Protocol::resp3 || command.has(Command::kWhileSubscribed))
    return std::nullopt;
  return "ERR Can't execute '" + Bytes(name) +
         "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context";
}

void Connection::let_publish(Conversation& script) const {
  script.grant = execution_ ? execution_->grant() : grant_of(node_, script.who);
  script.publishes = !execution_;
}

// Scripts of different keys end in any order. Their messages leave in the order of the commands. A
// pipelined EXEC also takes turns to pass on a large reply as fast as its client reads.
void Connection::take_turn(std::vector<Asked>& asked) {
  Conversation* first = slots_.front().run.conversation();
  if (first == nullptr || !first->awaits_turn || (!first->output.empty() && is_backed_up())) return;
  first->awaits_turn = false;
  if (is_muted_) first->output = {};
  replies().append(std::move(first->output));
  held_.pass_if_large(output_);
  output_bytes_ = output_.size();
  --awaiting_turn_;
  take_asked(first_slot_, asked);
}

// The reply to EXEC is written in pieces, and no message may stand between them.
bool Connection::holds_messages() const {
  const region::Allowance* limits = session_.seat.limits();
  return execution_ || !held_.empty() || session_.subscriber->is_confirming ||
         (limits != nullptr && limits->owes_bytes(node_.statistics->now()));
}

void Connection::release_messages() {
  for (Bytes& message : session_.subscriber->take_held()) {
    output_bytes_ += 1 + message.size();
    output_.tail().push_back(Writer::push_mark(session_.protocol));
    output_.append(std::move(message));
  }
}

bool Connection::push(BytesView message) {
  Subscriber* subscriber = session_.subscriber.get();
  if (subscriber == nullptr || closing()) return true;
  if (subscriber->note_message(1 + message.size(), output_bytes_ + unwritten_) > limits_.message_bytes_max)
    return false;
  if (holds_messages()) {
    subscriber->hold(message);
    return true;
  }
  release_messages();
  output_bytes_ += 1 + message.size();
  output_.tail().push_back(Writer::push_mark(session_.protocol));
  output_.append(message);
  return true;
}

size_t Connection::unread_message_bytes() const {
  return session_.subscriber ? session_.subscriber->unread_bytes(output_bytes_ + unwritten_) : 0;
}

}  // namespace atolldb::resp
