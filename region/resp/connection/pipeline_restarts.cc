// The part of Pipeline that starts a command again in another form: as a transaction, or key by key.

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

// Delivers the responses of a command that goes on in portions, and returns false for all other responses.
// RequestOrder takes the refused request to be in flight until the command ends, so later commands wait.
bool Pipeline::try_answer_split(uint32_t slot, uint32_t number, const Response& response,
                                std::vector<Asked>& asked) {
  const auto running = [&] {
    const uint32_t index = slot - first_slot_;
    return index < slots_.size() ? slots_[index].run.conversation() : nullptr;
  };
  const bool is_portion = split_.contains(slot);
  if (!is_portion) {
    if (running() == nullptr || !splits_after(*running(), response) || order_.is_bundle(number)) return false;
    split_.emplace(slot, number);
  }
  deliver(slot, is_portion ? number : 0, Response(response), asked);
  if (running() == nullptr) answer(slot, split_.extract(slot).mapped(), Response(response), asked);
  return true;
}

}  // namespace atolldb::resp
