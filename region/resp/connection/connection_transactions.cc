// Drives a connection's transactions: EXEC, and single commands that run as a transaction (lone_command.h).

#include <utility>

#include "region/request/refusals.h"
#include "region/resp/connection/connection.h"
#include "region/resp/connection/lone_command.h"
#include "region/resp/connection/pipelined_exec.h"
#include "region/resp/dispatch/flushes.h"
#include "region/resp/transactions/execution.h"

namespace atolldb::resp {

void Connection::begin_execution(const Command& exec, std::vector<Asked>& asked) {
  note_queued_flushes(node_, session_);
  const auto group = exec_group_ || !is_last_input_ ? group_of_pipelined_exec(session_, node_) : std::nullopt;
  if (!group) {
    ensure(slots_.empty(), "a transaction begins when all before it is answered");
    timer_.begin_transaction(exec, {}, session_);
    execution_ = std::make_unique<Execution>(session_, node_, random_);
    return;
  }
  Key name(*group);
  Slot slot = slot_for_routine(exec, {}, region::kNodeItself, Hold(*node_.room));
  slot.run.conversation()->run(begin_pipelined_exec(*slot.run.conversation(), session_, node_));
  if (!converse(std::move(slot), asked)) return;
  exec_group_ = std::move(name);
  exec_slot_ = next_slot() - 1;
}

// Writes the known part of the reply, and begins the steps that are ready. A client that does not read stalls
// both until its connection is closed. Steps still run while keys are locked, so that the locks end.
void Connection::run_transaction(std::vector<Asked>& asked) {
  while (is_in_transaction() && (!is_unread() || (execution_ && execution_->holds_keys()))) {
    if (!execution_) {
      if (!slots_.empty() || !lone_->is_due()) return;
      if (refuse_after_failure(*lone_->lone_command())) return end_transaction();
      execution_ = std::move(lone_);
    }
    Output reply;
    if (!is_unread() && execution_->write_next(reply)) {
      if (has_hung_up_ || is_muted_) continue;
      replies().append(std::move(reply));
      held_.pass_if_large(output_);
      output_bytes_ = output_.size();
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

// EXEC has checked the rights to all named keys. These rights last until EXEC ends, even if the user is
// removed. Commands that list keys by themselves still show only the keys that the user may currently read.
void Connection::begin_step(std::vector<Asked>& asked) {
  static const Command& exec = *find_command("exec");
  if (const QueuedCommand* queued = execution_->begin_step()) {
    const Command& command = *queued->command;
    const bool is_checked = !looks_at_all_keys(command) || (command.flags & Command::kAllKeys) != 0;
    return run_command(command, queued->views(), is_checked ? region::kNodeItself : session_.who, asked);
  }
  const Command* lone = execution_->lone_command();
  Slot slot = slot_for_routine(lone != nullptr ? *lone : exec, {}, region::kNodeItself, Hold(*node_.room));
  slot.run.conversation()->run(execution_->routine(*slot.run.conversation()));
  converse(std::move(slot), asked);
}

void Connection::end_execution() {
  const std::unique_ptr<Execution> ended = std::move(execution_);
  const Command* lone = ended->lone_command();
  if (lone == nullptr && ended->is_aborted()) note_aborted_flushes(node_, session_, ended->transaction());
  if (lone != nullptr && !has_hung_up_ && ended->has_failed_without_effect()) {
    lone_ = ended->next_attempt(session_, random_);
    if (lone_) return;
    node_.statistics->go_on(lone->number);
    writer(replies(), session_.protocol)
        .error(redirects_ ? redirects_->make_retryable(ended->error(), session_) : ended->error());
    output_bytes_ = output_.size();
  }
  if (ended->has_lost_writes()) {
    failed_.note(first_slot_ - 1, EntryKind::none, Errc::unavailable);
    failed_.note_written(first_slot_, received_);
  }
  end_transaction();
}

void Connection::end_transaction() {
  lone_.reset();
  timer_.end_transaction(session_);
  if (held_.is_active()) {
    held_.end_reply(false, output_);
    output_bytes_ = output_.size();
  }
  if (!last_error_.empty() && !has_hung_up_) reply_error(std::exchange(last_error_, {}));
}

// Tries to run the command as a transaction of its own. Returns false if it has to run as its ordinary
// coroutine instead. Otherwise it has become `lone_`, or a refusal has been written to `error`.
bool Connection::try_make_lone(const Command& command, const std::vector<BytesView>& words, Output& error) {
  if (!node_.takes_transactions() || prefers_availability(command, words, session_, node_) ||
      Transaction::bytes_of(words) > Transaction::kBytesMax)
    return false;
  auto transaction = std::make_shared<Transaction>(*node_.room);
  if (transaction->queue(command, words).empty()) {
    lone_ = std::make_unique<Execution>(std::move(transaction), session_, node_, random_);
    timer_.begin_transaction(command, words, session_);
  } else {
    if ((command.flags & Command::kWrite) != 0) failed_.note(next_slot() - 1, command.entry, Errc::busy);
    node_.statistics->go_on(command.number);
    writer(error, session_.protocol).error(std::string("BUSY ") + kNoRoomForCommands);
  }
  return true;
}

// Restarts the slot's command as a transaction if needed, and then returns true so that its coroutine is
// dropped. Only a command that blocks later commands (`barrier_`) can restart, since none of those has begun.
bool Connection::try_restart(Slot& slot) {
  Conversation& conversation = *slot.run.conversation();
  if (!conversation.is_past_first_question() || barrier_ != &conversation ||
      !std::exchange(conversation.may_restart, false))
    return false;
  const Command& command = all_commands()[slot.command];
  const std::vector<BytesView> words(conversation.words.begin(), conversation.words.end());
  if (!restarts_as_transaction(command, words) || !try_make_lone(command, words, conversation.output))
    return false;
  timer_.hand_to_transaction(slot.ticket);
  return true;
}

// Requires: the latest command may end with a closed connection. Earlier commands still get their replies.
void Connection::hang_up_if_due(const Slot& slot, const region::Response& response) {
  const bool is_latest = execution_ || (!lone_ && &slot == &slots_.back());
  if (!is_latest || ended_ || !region::is_outage(response)) return;
  has_hung_up_ = true;
  stop();
}

// Renews the locks of a running SMOVE or transaction. The renewals use the pipeline slot number of a command
// that has finished, so answer() drops their responses.
void Connection::renew_holds(std::vector<Asked>& asked) {
  const auto send = [&](region::Request renewal, bool names_database) {
    if (!names_database) renewal.key.move_to(session_.database);
    prepare(renewal);
    renewal.needs_quorum = true;
    asked.emplace_back(first_slot_ - 1, 0, std::move(renewal), region::kNodeItself);
  };
  if (barrier_ != nullptr && barrier_->renewal) send(*barrier_->renewal, false);
  if (execution_)
    for (region::Request& renewal : execution_->renewals()) send(std::move(renewal), true);
}

}  // namespace atolldb::resp
