#pragma once
// Turns the commands of a transaction into the steps that EXEC takes.
//
// All commands on keys form one step, which commits atomically: on one group of keys (crdt/base/placement.h),
// or on several (locked_groups.h).
// - DEL, EXISTS, MGET, MSET and their synonyms are split by key if they name several groups.
// - Other commands on several groups *combine* keys. They run on this node, and use the groups' drafts.
// - A command without keys is a step of its own, which follows the commit. It runs before the commit if no
//   key is watched, and if it precedes SELECT and all commands on keys.
// - A flush also runs before the commit if writes follow it, because other clients may act on those writes.
//   Any command on all keys does so if it precedes the scripts, because those may compute their keys.
// - A command on all keys leaves to the commit those keys that it would meet too early or too late
// (left_out.h).
// - The commit anticipates the commands that change the connection (commit_settings.h).
// - ATOLL.CONFLICTS uses keys that it does not name. EXEC is refused unless that command can run before or
//   after the commit.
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

// Limits how often, in one transaction, a command on all keys may stand before a later command of a key. Each
// key's first such command does not count.
inline constexpr size_t kPassedGroupsMax = 100'000;

// A whole command, or the part of a command that concerns one key.
struct Piece {
  uint32_t command = 0;        // index into the transaction's commands
  uint32_t key_word = 0;       // index of the key among the command's arguments; 0: the whole command
  uint32_t combined_keys = 0;  // If the command combines several groups, this is their number.
  uint32_t left_out = 0;  // If a command on all keys skips this key: 1 + the key's index in Step::left_out.
  std::optional<KeyView> left_out_key = {};  // This is absent if FLUSHALL skips a whole database.
};

// The commands of a step on one group. A group that is only watched has none.
struct GroupCommands {
  KeyView key;  // This is any key of the group. It points into the commands' arguments or the watched keys.
  std::vector<Piece> pieces = {};
  bool writes = false;
  std::vector<KeyView> confined_to = {};  // Unless this is empty, the commands may use no other keys.
};

struct Step {
  enum class Kind : uint8_t {
    command,  // runs one whole command, as if its client had just sent it
    group,    // runs the commands of one group as one update
    groups,   // runs the commands of several groups with one commit
    trial,    // runs the commands before a flush, and drops their writes, to learn if they are refused
  };

  // See TransactionPlan::postpone_sibling_reads().
  enum class Part : uint8_t { whole, update, sibling_reads };

  Kind kind = Kind::command;
  uint32_t command = 0;  // A step of the kind `command` runs the command with this index.
  // These are sorted by the names of the groups. A command that could also run as a group has that group.
  std::vector<GroupCommands> groups = {};
  // These commands concern several groups at once. They combine keys, or change the protocol of the replies.
  std::vector<uint32_t> combining = {};
  std::vector<uint32_t> settings = {};  // These later steps set the consistency of some of the commands.
  bool checks_watches = false;
  bool is_early = false;  // The step was moved before its commit, together with a command on all keys.
  bool spares_later_scripts = false;  // The step is a SCRIPT FLUSH that has waited for the commit.
  // If a HELLO that runs later precedes all commands of a step on one group, they reply in this protocol.
  std::optional<Protocol> protocol = {};
  Part part = Part::whole;
  std::vector<KeyView> left_out = {};  // The keys that this command on all keys leaves to their groups.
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
  Result<std::deque<Step>> steps() const;
  // Makes each command a step of its own, which needs no transaction at any coordinator.
  std::deque<Step> steps_of_single_commands() const;
  // A coordinator reads the siblings of a key only from stored values if it is older than version 0.8, or if
  // the key's update is very large. This divides a step on one group into its one update, and the reads of
  // siblings that no later command can affect. The update keeps the keys locked until those reads have run.
  // Returns no steps if the step has no such reads.
  std::vector<Step> postpone_sibling_reads(const Step& step) const;

  const std::vector<QueuedCommand>& commands() const { return commands_; }
  // Returns whether this is one command outside MULTI (lone_command.h), which the statistics already count.
  bool is_lone() const { return is_lone_; }
  uint8_t database_of(uint32_t command) const { return databases_[command]; }
  const Placement& placement() const { return placement_; }
  KeyView group_of(KeyView key) const { return placement_.group_of(key); }
  std::vector<KeyView> keys_of(uint32_t command) const;
  // Maps the name of each watched group to its watched keys.
  const std::map<KeyView, std::vector<KeyView>, KeyLess>& watched_groups() const { return watched_groups_; }
  std::span<const KeyView> watched_in_group_of(KeyView key) const;
  // Makes the request check the watched keys of the key's group. Requires: open_to_group() has seen the
  // request.
  void add_watches(region::Request& request, KeyView of_group) const;

 private:
  const std::vector<QueuedCommand>& commands_;
  const WatchedKeys& watched_;
  const Placement& placement_;
  std::map<KeyView, std::vector<KeyView>, KeyLess> watched_groups_;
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
bool flushes_scripts(const QueuedCommand& queued);

}  // namespace atolldb::resp
