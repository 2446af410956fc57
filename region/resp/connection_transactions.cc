// A connection's part in transactions: it drives the execution of EXEC, or of a lone command.

#include <utility>

#include "region/resp/connection.h"
#include "region/resp/execution.h"
#include "region/resp/lone_command.h"

namespace atolldb::resp {

// Writes what is known of the reply, and begins the steps that may begin. A client that does not read holds
// up both, until its connection is closed and its output is dropped. Only the steps that end holds go on.
void Connection::run_transaction(std::vector<Asked>& asked) {
  while (is_in_transaction() && (!is_unread() || (execution_ && execution_->holds_keys()))) {
    if (!execution_) {
      if (!slots_.empty() || !lone_->is_due()) return;
      execution_ = lone_->begin_attempt(session_, node_, random_);
    }
    Output reply;
    if (!is_unread() && execution_->write_next(reply)) {
      output_bytes_ += reply.size();
      output_.append(std::move(reply));
    } else if (execution_->is_written()) {
      end_execution();
    } else if (execution_->can_begin() && barrier_ == nullptr && !wrong_password_ && !postponed_.any() &&
               slots_.size() < pipeline_max()) {
      begin_step(asked);
    } else {
      return;
    }
  }
}

// EXEC has checked the rights to all keys, and they hold to its end even if the user is removed. Commands
// that look up the keys by themselves still show only what the user may see now.
void Connection::begin_step(std::vector<Asked>& asked) {
  static const Command& exec = *find_command("exec");
  if (const QueuedCommand* queued = execution_->begin_step()) {
    const Command& command = *queued->command;
    const bool is_checked = !looks_at_all_keys(command) || (command.flags & Command::kAllKeys) != 0;
    return run_command(command, queued->views(), is_checked ? region::kNodeItself : session_.who, asked);
  }
  Slot slot = slot_for_routine(lone_ ? lone_->command() : exec, {}, region::kNodeItself, Hold(*node_.room));
  Routine routine = execution_->routine(*slot.conversation);
  converse(std::move(slot), std::move(routine), asked);
}

void Connection::end_execution() {
  const std::unique_ptr<Execution> ended = std::move(execution_);
  if (lone_ && ended->has_failed_without_effect()) {
    if (lone_->retries_after(ended->error())) return;
    node_.statistics->go_on(lone_->command().number);
    writer(output_, session_.protocol).error(ended->error());
    output_bytes_ = output_.size();
  }
  lone_.reset();
  if (!last_error_.empty()) reply_error(std::exchange(last_error_, {}));
}

// Returns false if the command has to run as its ordinary routine. Otherwise it has become the lone command,
// or has been refused in `error`.
bool Connection::try_make_lone(const Command& command, const std::vector<BytesView>& words, Output& error) {
  if (!node_.takes_transactions() || prefers_availability(command, words, session_, node_) ||
      Transaction::bytes_of(words) > Transaction::kBytesMax)
    return false;
  auto transaction = std::make_shared<Transaction>(*node_.room);
  if (transaction->queue(command, words).empty()) {
    lone_ = std::make_unique<LoneCommand>(std::move(transaction));
  } else {
    node_.statistics->go_on(command.number);
    writer(error, session_.protocol).error(std::string("BUSY ") + kNoRoomForCommands);
  }
  return true;
}

// Returns true if the slot's routine is to be dropped. Only a barrier can begin again, because no later
// command has begun.
bool Connection::try_restart(Slot& slot) {
  Conversation& conversation = *slot.conversation;
  if (!conversation.is_past_first_question() || barrier_ != &conversation ||
      !std::exchange(conversation.may_restart, false))
    return false;
  const Command& command = all_commands()[slot.command];
  const std::vector<BytesView> words(conversation.words.begin(), conversation.words.end());
  return restarts_as_transaction(command, words) && try_make_lone(command, words, conversation.output);
}

// The requests name a slot that has ended, so their responses are dropped.
void Connection::renew_holds(std::vector<Asked>& asked) {
  const auto send = [&](region::Request renewal, bool names_database) {
    prepare(renewal, names_database);
    renewal.needs_quorum = true;
    asked.emplace_back(first_slot_ - 1, 0, std::move(renewal), region::kNodeItself);
  };
  if (barrier_ != nullptr && barrier_->renewal) send(*barrier_->renewal, false);
  if (execution_)
    for (region::Request& renewal : execution_->renewals()) send(std::move(renewal), true);
}

}  // namespace atolldb::resp
