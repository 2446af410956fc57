// The part of Pipeline that starts a command again in another form: as a transaction, or key by key.

#include <algorithm>
#include <utility>

#include "region/resp/connection/lone_command.h"
#include "region/resp/connection/pipeline.h"
#include "region/resp/dispatch/one_group.h"
#include "region/resp/transactions/execution.h"

namespace atolldb::resp {

// Tries to run the command as a transaction of its own. Returns false if it has to run as its ordinary
// coroutine instead. Otherwise it has become `lone_`, or a refusal has been written to `error`.
bool Pipeline::try_make_lone(const Command& command, const std::vector<BytesView>& words, Output& error) {
  if (!node_.takes_transactions() || prefers_availability(command, words, session_, node_) ||
      Transaction::bytes_of(words) > Transaction::kBytesMax)
    return false;
  auto transaction = std::make_shared<Transaction>(*node_.room);
  if (!transaction->queue(command, words).has_value()) {
    lone_ = std::make_unique<Execution>(std::move(transaction), session_, node_);
    timer_.begin_transaction(command, words, session_);
  } else {
    if (command.has(Command::kWrite)) note_refused_write(command, Errc::busy);
    node_.statistics->go_on(command.number);
    writer(error, session_.protocol).error(Failure(ErrorCode::busy, kNoRoomForCommands));
  }
  return true;
}

// Restarts the slot's command as a transaction if needed, and then returns true so that its coroutine is
// dropped. Only a command that blocks later commands (`barrier_`) can restart, since none of those has begun.
bool Pipeline::try_restart(Slot& slot) {
  Conversation& conversation = *slot.run.conversation();
  const bool is_asked = conversation.writes_portions && !execution_;
  if (!conversation.is_past_first_question() || barrier_ != &conversation) return false;
  if (!std::exchange(conversation.may_restart, false) && !is_asked) return false;
  const Command& command = all_commands()[slot.command];
  const std::vector<BytesView> words(conversation.words.begin(), conversation.words.end());
  if (!is_asked && !restarts_as_transaction(command, words)) return false;
  if (!try_make_lone(command, words, conversation.output)) return false;
  timer_.hand_to_transaction(slot.ticket);
  return true;
}

// Delivers a response while commands go on in portions, or may begin to. RequestOrder takes a refused call to
// be in flight until its command ends, so the later commands on that group wait.
void Pipeline::answer_beside_splits(uint32_t slot, uint32_t number, Response&& response,
                                    std::vector<Asked>& asked) {
  const auto running = [this](uint32_t of_slot) {
    const uint32_t index = of_slot - first_slot_;
    return index < slots_.size() ? slots_[index].run.conversation() : nullptr;
  };
  const Conversation* conversation = running(slot);
  const std::optional<uint32_t> part = order_.original_number(number);
  if (conversation != nullptr && part && splits_after(*conversation, response) && !order_.is_bundle(number) &&
      region::is_transaction(conversation->op_of(*part))) {
    splits_[slot].refused.push_back(number);
    deliver(slot, *part, std::move(response), asked);
  } else {
    if (const auto split = splits_.find(slot); split != splits_.end() && !part &&
                                               is_failure_of_region(response) &&
                                               split->second.outcome.outcome == region::Outcome::done)
      split->second.outcome = response;
    finish_request(slot, number, std::move(response), asked);
  }
  const auto has_ended = [&](const auto& split) { return running(split.first) == nullptr; };
  for (auto at = std::ranges::find_if(splits_, has_ended); at != splits_.end();
       at = std::ranges::find_if(splits_, has_ended)) {
    const auto ended = splits_.extract(at);
    for (const uint32_t call : ended.mapped().refused)
      finish_request(ended.key(), call, Response(ended.mapped().outcome), asked);
  }
}

}  // namespace atolldb::resp
