#pragma once
// The messages of a transaction: those of its PUBLISH commands, and those that its scripts have published.
// They leave after the transaction's last step, in the order of their commands, so a subscriber finds all of
// the transaction's writes committed.

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "region/resp/dispatch/command.h"
#include "region/resp/dispatch/session.h"
#include "region/services/pubsub/topics.h"

namespace atolldb::resp {

class TransactionMessages {
 public:
  // `commands` outlives the object.
  explicit TransactionMessages(const std::vector<QueuedCommand>& commands);

  // Moves the messages out of the reply to a script. Returns false if it has none.
  bool take_from_script(uint32_t command, Bytes& reply);
  void take_from_script(uint32_t command, Output& reply);
  // Drops the PUBLISH commands, and returns them. The messages of scripts that have taken effect stay.
  std::vector<uint32_t> drop_commands();

  bool empty() const { return waiting_.empty(); }
  struct Batch {
    std::vector<region::Request> requests;
    std::vector<std::pair<uint32_t, size_t>> commands;  // each PUBLISH command, and the index of its request
  };
  Batch take(const Session* session = nullptr);

 private:
  const std::vector<QueuedCommand>& commands_;
  std::map<uint32_t, std::vector<pubsub::Message>> waiting_;  // by command; the list of a PUBLISH is empty
};

}  // namespace atolldb::resp
