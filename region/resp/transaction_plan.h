#pragma once
// Turns the commands of a transaction into the steps that EXEC takes.
//
// The commands of one key form a group, which the key's coordinator runs as one update. A group stands where
// its last write stood, or its last command if it only reads. DEL, EXISTS, MGET, MSET and their synonyms are
// split by key where that is needed. The other commands on several keys carry data from one key to another.
// They run first, on open drafts (held_keys.h), and have a piece in the group of each key. A command on all
// keys has a piece in each group that it would split (left_out.h). A command that changes how later commands
// run ends all groups, and the transaction is refused if that would split a group. Steps follow each other,
// except in bulk runs. PUBLISH has no step: all messages leave at the end (transaction_messages.h).

#include <cstdint>
#include <deque>
#include <vector>

#include "crdt/base/result.h"
#include "region/resp/dispatch/command.h"
#include "region/resp/dispatch/transaction.h"

namespace atolldb::resp {

// A longer run of commands with one name, on different keys, runs at the same time.
inline constexpr size_t kOrderedRunMax = 64;
// The commands on all keys of one transaction may pass this many groups together.
inline constexpr size_t kPassedGroupsMax = 100'000;

// A command, or its part for one key.
struct Piece {
  uint32_t command = 0;        // index into the transaction's commands
  uint32_t key_word = 0;       // index of that key among the command's words; 0: the whole command
  uint32_t combined_keys = 0;  // A command that combines held keys has this many pieces.
  uint32_t left_out = 0;  // For a key that a command on all keys leaves out: 1 + its index in Step::left_out.
};

struct Step {
  enum class Kind : uint8_t {
    command,  // one whole command, which runs as if its client had sent it now
    group,    // the pieces of one key
    combine,  // runs the commands that are its pieces on open drafts
    fetch,    // fetches more replies of a group that has ended; no plan has this step
    unhold,   // ends the holds of keys whose groups will not run; no plan has this step
    publish,  // publishes the transaction's messages; no plan has this step
    check,    // checks the watched keys, and claims them if the transaction writes
    release,  // ends those claims
  };
  // The order of the steps that stand at the same position.
  enum class Rank : uint8_t { combine, source, ordinary, source_of_move, token };

  Kind kind = Kind::command;
  std::vector<Piece> pieces = {};
  KeyView key = {};       // borrows from the commands
  bool has_key = false;   // The step is a group, or a command that can run as a group.
  uint32_t position = 0;  // the command in whose place the step runs
  Rank rank = Rank::ordinary;
  bool writes = false;
  bool joins = false;                            // The step may begin before the previous step has ended.
  bool passes_holds = false;                     // see region::Request
  bool continues = false, is_continued = false;  // It is a part of a group, and has parts before or after it.
  // The command that keeps a key's commands before and after it from being one update, or nullptr.
  const Command* split_by = nullptr;
  std::vector<KeyView> left_out = {};  // The keys for which groups do the work of this command on all keys.
};

enum class Grouping : uint8_t {
  none,           // Every command is a step of its own.
  without_holds,  // A command that combines keys runs by itself, unless that would split a group.
  whole,
};

// The commands of a transaction with their databases, from which plans are made.
class TransactionPlan {
 public:
  // `database` is the connection's database at EXEC. `commands` and `watched` outlive the object.
  TransactionPlan(const std::vector<QueuedCommand>& commands, uint8_t database, const WatchedKeys& watched,
                  bool is_lone = false);

  // An error is the text of a Redis error, and means that the transaction must not go on.
  Result<std::deque<Step>> steps(Grouping grouping) const;
  // Returns the steps from `first` on, in place of a `combine` step that has given up. They check no watches.
  Result<std::deque<Step>> steps_without_holds(uint32_t first) const;
  // Returns the steps that replace a group in which each ATOLL command has to run by itself. The first
  // `drafted` pieces have run on an open draft, and stay together.
  std::vector<Step> parts_of(const Step& group, size_t drafted = 0) const;

  const std::vector<QueuedCommand>& commands() const { return commands_; }
  // Returns whether the command stands outside MULTI (lone_command.h). Its connection has counted its call.
  bool is_lone() const { return is_lone_; }
  uint8_t database_of(uint32_t command) const { return databases_[command]; }

 private:
  const std::vector<QueuedCommand>& commands_;
  const WatchedKeys& watched_;
  const bool is_lone_;
  std::vector<uint8_t> databases_;  // of each command
};

// Returns the arguments of a piece that is not combined. `key` is the key of its group.
std::vector<BytesView> words_of(const QueuedCommand& command, const Piece& piece, KeyView key);

inline bool is_atolls_own(const Command& command) { return BytesView(command.group) == "atoll"; }
// Returns whether the command's result depends on keys that it does not name.
bool looks_at_all_keys(const Command& command);

}  // namespace atolldb::resp
