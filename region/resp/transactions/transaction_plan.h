#pragma once
// Turns the commands of a transaction into the steps that EXEC takes.
//
// The commands on one group of keys (crdt/base/placement.h) form one step, which the group's coordinator runs
// as one update. That step runs at the position of its last write, or of its last command if it only reads,
// unless step_order.h delays it. Steps run in order, except in long series of one command (kOrderedRunMax).
// - DEL, EXISTS, MGET, MSET and their synonyms are split by key where that is needed.
// - Other commands on several groups "combine" keys: they carry data between keys. They run first, on write
//   buffers of the locked keys (held_keys.h), and each key's group commits its share of the result.
// - A command on all keys leaves a key to the key's group if it would split that group (left_out.h). In a
//   whole database, the command is a part of the group's step.
// - A command that changes how later commands run is a barrier. EXEC is refused if a group would span it.
// - PUBLISH has no step: all messages are sent at the end (transaction_messages.h).

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "crdt/base/result.h"
#include "region/resp/dispatch/command.h"
#include "region/resp/dispatch/transaction.h"

namespace atolldb::resp {

// If more consecutive commands than this have the same name, their steps on different keys run concurrently.
inline constexpr size_t kOrderedRunMax = 64;
// Limits how often, in one transaction, a command on all keys may stand between two commands of one key.
inline constexpr size_t kPassedGroupsMax = 100'000;

// A whole command, or the part of a command that concerns one key.
struct Piece {
  uint32_t command = 0;        // index into the transaction's commands
  uint32_t key_word = 0;       // index of the key among the command's arguments; 0: the whole command
  uint32_t combined_keys = 0;  // If the command combines locked keys, this is the number of its pieces.
  uint32_t left_out = 0;  // If a command on all keys skips this key: 1 + the key's index in Step::left_out.
  std::optional<KeyView> left_out_key = {};  // This is absent if FLUSHALL skips a whole database.
};

struct Step {
  enum class Kind : uint8_t {
    command,  // runs one whole command, as if its client had just sent it
    group,    // runs all commands of one group as one update
    probe,    // finds the groups of scripts, before the other steps are planned (script_call.h)
    combine,  // locks keys, and runs the commands that combine them (held_keys.h)
    dry_run,  // finds the refusals of groups before later writes overtake those groups (step_order.h)
    fetch,    // fetches more replies of a group that has ended; added only during execution
    unhold,   // unlocks the keys that are hidden, or whose groups will not run
    publish,  // publishes the transaction's messages; added only during execution
    check,    // checks the watched keys, and claims (reserves) them if the transaction writes
    release,  // releases the watched keys that `check` has claimed
  };
  // Steps with the same `position` run in the order of their ranks.
  enum class Rank : uint8_t { combine, source, ordinary, source_of_move, delayed, token };

  Kind kind = Kind::command;
  std::vector<Piece> pieces = {};
  KeyView key = {};       // any key of the group; it points into the commands' arguments
  bool has_key = false;   // The step is a group, or a command that can run as a group.
  uint32_t position = 0;  // the index of the command in whose place the step runs
  Rank rank = Rank::ordinary;
  uint32_t turn = 0;                      // orders the delayed steps of one position
  EntryKind entry = EntryKind::none;      // of the step's last queue entry
  bool is_renamed = false;                // The group follows another group that gets its data.
  bool is_barrier = false;                // No step moves past this command, and no lock outlasts it.
  std::vector<KeyView> confined_to = {};  // Unless this is empty, the step may use no other keys.
  // The group stays locked against reads until the next `unhold` step. A `combine` step with this flag locks
  // all groups before that step.
  bool hides = false;
  bool writes = false;
  bool needs_dry_run = false;  // A `combine` step with this flag drops its drafts, and then runs again.
  bool joins = false;          // The step may begin before the previous step has ended.
  bool passes_holds = false;   // The step does not wait for locks on its key.
  bool continues = false, is_continued = false;  // The step has earlier, or later, parts of a split group.
  // The command that has forced the key's commands to be split into several updates, or nullptr.
  const Command* split_by = nullptr;
  std::vector<KeyView> left_out = {};  // The keys that this command on all keys leaves to their groups.
};

enum class Grouping : uint8_t {
  none,           // Every command is a step of its own.
  without_holds,  // No key is locked. A command that combines keys runs alone, or fails if it splits a group.
  whole,
  hiding,  // like `whole`, and entries that precede their jobs are hidden (step_order.h)
};

// Holds a transaction's commands and the database of each command, and plans the steps for them.
class TransactionPlan {
 public:
  // `database` is the connection's database at EXEC. The other arguments outlive the object.
  TransactionPlan(const std::vector<QueuedCommand>& commands, uint8_t database, const WatchedKeys& watched,
                  const Placement& placement, bool is_lone = false);

  // Returns the scripts whose groups have to be found before the steps are planned.
  std::vector<uint32_t> scripts_to_probe(const Node& node) const;
  // Adds a script to the group of `key`, or else to the group of its first declared key.
  void place_script(uint32_t command, std::optional<Key> key);
  bool is_placed_script(uint32_t command) const { return script_keys_.contains(command); }

  // Returns the steps. An error holds the text of a Redis error, and means that the transaction must stop.
  Result<std::deque<Step>> steps(Grouping grouping) const;
  // Plans the commands from `first` on again, without locks and watch checks, after a `combine` step gave up.
  Result<std::deque<Step>> steps_without_holds(uint32_t first) const;
  // Splits a group into steps so that each ATOLL command runs by itself. The first `drafted` pieces have
  // already run on the key's write buffer, and stay together in one step.
  std::vector<Step> parts_of(const Step& group, size_t drafted = 0) const;

  const std::vector<QueuedCommand>& commands() const { return commands_; }
  // Returns whether this is one command outside MULTI (lone_command.h), which the statistics already count.
  bool is_lone() const { return is_lone_; }
  uint8_t database_of(uint32_t command) const { return databases_[command]; }
  const Placement& placement() const { return placement_; }
  KeyView group_of(KeyView key) const { return placement_.group_of(key); }
  std::vector<KeyView> keys_of(uint32_t command) const;
  std::span<const KeyView> watched_in_group_of(KeyView key) const;
  bool watches_group_of(KeyView key) const { return watched_groups_.contains(group_of(key)); }
  size_t watched_groups() const { return watched_groups_.size(); }

 private:
  const std::vector<QueuedCommand>& commands_;
  const Placement& placement_;
  std::map<KeyView, std::vector<KeyView>, KeyLess> watched_groups_;  // the watched keys of each group
  const bool is_lone_;
  std::vector<uint8_t> databases_;  // indexed like commands_
  std::map<uint32_t, Key> script_keys_;
};

// Returns the arguments with which a piece runs. The piece's command must not combine keys.
std::vector<BytesView> words_of(const QueuedCommand& command, const Piece& piece);

inline bool is_atolls_own(const Command& command) { return BytesView(command.group) == "atoll"; }
// CONFIG SET refuses settings with the code ERR, which programs expect. All its errors count as refusals.
inline bool is_config_set(const QueuedCommand& queued) {
  return queued.command->has(Command::kAdmin) && queued.command->has(Command::kConfigures, queued.views());
}
// Returns whether the command's result depends on keys that it does not name.
bool looks_at_all_keys(const Command& command);

}  // namespace atolldb::resp
