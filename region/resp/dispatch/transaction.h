#pragma once
// A connection collects its watched keys and its queued commands for EXEC. Execution
// (execution.h) runs the commands.

#include <map>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/key.h"
#include "region/resp/dispatch/failure.h"
#include "region/resp/protocol/room.h"

namespace atolldb::resp {

struct Command;

struct WatchedKeys {
  static constexpr size_t kCountMax = 16'384;

  std::map<Key, Bytes, KeyLess> tokens;  // from the keys' coordinators
  bool failed = false;                   // a WATCH has failed, so EXEC must not go ahead
  Hold hold;
};

struct QueuedCommand {
  const Command* command = nullptr;
  std::vector<Bytes> words;

  std::vector<BytesView> views() const { return {words.begin(), words.end()}; }
  // Returns the connection's database after this command, which differs only after a valid SELECT.
  uint8_t database_after(uint8_t before) const;
};

class Transaction {
 public:
  static constexpr size_t kBytesMax = 32u << 20;

  explicit Transaction(Room& room) : hold_(room) {}

  // What a command counts towards kBytesMax.
  static size_t bytes_of(const std::vector<BytesView>& words);
  // Keeps a command. Else the answer to it: there is no room, and EXEC will do nothing. From then on commands
  // are taken and not kept, as in Redis.
  std::optional<Failure> queue(const Command& command, const std::vector<BytesView>& words);
  // A command was refused when it was to be queued: EXEC does nothing.
  void refuse();
  size_t bytes() const { return hold_.bytes(); }
  bool is_refused() const { return refused_; }
  const std::vector<QueuedCommand>& commands() const { return commands_; }

 private:
  std::vector<QueuedCommand> commands_;
  Hold hold_;
  bool refused_ = false;
};

}  // namespace atolldb::resp
