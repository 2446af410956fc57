#pragma once
// Turns the commands of a transaction into the steps that EXEC takes.
//
// The commands of one key form a group, which the key's coordinator runs as one update. A group stands where
// its last write stood, or its last command if it only reads. DEL, EXISTS, MGET, MSET and their synonyms are
// split by key where that is needed. Any other command of several keys ends the groups of those keys, and a
// command that concerns all keys, or the connection's session, ends all groups. Steps follow each other,
// except in bulk runs.

#include <cstdint>
#include <vector>

#include "region/resp/dispatch/transaction.h"

namespace atolldb::resp {

// More commands of one name in a row, on different keys, run at the same time.
inline constexpr size_t kOrderedRunMax = 64;

// A command, or its part for one key.
struct Piece {
  uint32_t command = 0;   // index into the transaction's commands
  uint32_t key_word = 0;  // index of that key among the command's words; 0: the whole command
};

struct Step {
  enum class Kind : uint8_t {
    command,  // one whole command, which runs as if its client had sent it now
    group,    // the pieces of one key
    check,    // checks the watched keys, and claims them if the transaction writes
    release,  // ends those claims
  };

  Kind kind = Kind::command;
  std::vector<Piece> pieces = {};
  KeyView key = {};       // of a group; borrows from the commands
  uint32_t position = 0;  // the command in whose place the step runs
  bool writes = false;
  bool joins = false;  // it may begin before the previous step has ended
};

// `database`: the connection's at EXEC. Without `forms_groups` every command is a step of its own.
std::vector<Step> plan_transaction(const std::vector<QueuedCommand>& commands, uint8_t database,
                                   const WatchedKeys& watched, bool forms_groups);

// The words of a piece.
std::vector<BytesView> words_of(const QueuedCommand& command, const Piece& piece);

// Whether the command's result depends on keys that it does not name.
bool looks_at_all_keys(const Command& command);

}  // namespace atolldb::resp
