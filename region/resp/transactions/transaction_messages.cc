#include "region/resp/transactions/transaction_messages.h"

#include "region/resp/dispatch/channels.h"

namespace atolldb::resp {

TransactionMessages::TransactionMessages(const std::vector<QueuedCommand>& commands) : commands_(commands) {
  for (uint32_t index = 0; index < commands.size(); ++index)
    if (commands[index].command->has(Command::kPublishes)) waiting_.try_emplace(index);
}

bool TransactionMessages::take_from_script(uint32_t command, Bytes& reply) {
  if (!pubsub::has_messages(reply)) return false;
  if (auto messages = pubsub::take_messages(reply); !messages.empty())
    waiting_[command] = std::move(messages);
  return true;
}

void TransactionMessages::take_from_script(uint32_t command, Output& reply) {
  if (!pubsub::has_messages(reply.front())) return;
  Bytes bytes = std::exchange(reply, {}).joined();
  take_from_script(command, bytes);
  reply.append(std::move(bytes));
}

std::vector<uint32_t> TransactionMessages::drop_commands() {
  std::vector<uint32_t> dropped;
  for (const auto& [command, messages] : waiting_)
    if (messages.empty()) dropped.push_back(command);
  for (const uint32_t command : dropped) waiting_.erase(command);
  return dropped;
}

TransactionMessages::Batch TransactionMessages::take(const Session* session) {
  Batch batch;
  for (auto& [command, messages] : waiting_) {
    if (messages.empty()) {
      const QueuedCommand& queued = commands_[command];
      batch.commands.emplace_back(command, batch.requests.size());
      messages.push_back({kind_of(*queued.command), queued.words[1], queued.words[2]});
    }
    for (pubsub::Message& message : messages)
      batch.requests.push_back(publish_request(std::move(message), session));
  }
  waiting_.clear();
  return batch;
}

}  // namespace atolldb::resp
