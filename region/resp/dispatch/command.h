#pragma once
// The table of Redis commands, which drives dispatch, COMMAND and its documentation. A command's handler
// either replies at once or makes one request (`run`), or is a coroutine with several requests (`routine`).

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "region/request/request.h"
#include "region/request/request_list.h"
#include "region/resp/dispatch/conversation.h"
#include "region/resp/dispatch/key_specs.h"
#include "region/resp/dispatch/render.h"
#include "region/resp/dispatch/session.h"
#include "region/resp/protocol/words.h"

namespace atolldb::resp {

// One call of a command's handler. `words` point into the connection's input, and are valid during the call.
struct Call {
  Words<BytesView> words;
  Session& session;
  const Node& node;
  Prng& random;
  Writer reply;  // for an immediate reply

  // Makes the command send the request `asked`. `how` renders the response, and gets `with` as its option.
  void ask(region::Request&& asked, Render how, int64_t with = 0) {
    request = std::move(asked);
    render = how;
    option = with;
  }
  // answer_later() defers writing the reply until all earlier commands have their replies.
  using Later = void (*)(Writer& reply, const Session& session, const Node& node);
  void answer_later(Later how) { later = how; }
  Later later = nullptr;
  // The password was wrong. To slow down guessing, a uniform error is sent late, and later commands wait.
  bool refused = false;
  bool executes = false;  // the connection is to carry out the session's queued commands
  std::optional<region::Request> request;
  Render render = nullptr;
  int64_t option = 0;
};

// A subcommand, selected by a command's first argument. HELP lists the subcommands, and needs no entry.
struct Subcommand {
  const char* name;         // lower case
  int arity;                // includes the command and subcommand names; -n means at least n
  const char* form;         // the syntax of the arguments, for HELP
  void (*run)(Call& call);  // nullptr if the command's coroutine handles the subcommand
};

struct Command {
  enum Flag : uint32_t {
    kWrite = 1,
    kReadOnly = 2,
    kFast = 4,
    kAdmin = 8,
    kOneStep = 16,  // makes one round of requests, so later commands need not wait
    kDangerous = 32,
    kPublishes = 1U << 20,   // its first argument is a channel, and its second a message
    kSubscribes = 1U << 21,  // changes the connection's subscriptions
    kConnection = 64,
    kAtOnce = 128,           // runs immediately even after MULTI, instead of being queued
    kClusterPort = 512,      // exists only at the cluster port
    kAllKeys = 1024,         // requires access to every key
    kAnybody = 2048,         // is allowed before authentication
    kScript = 4096,          // runs a script
    kSetsQuorum = 1U << 15,  // the commands before it have to be answered first
    kOnCopies = 1U << 17,    // concerns the copies of finished writes, so it cannot be part of a transaction
    kBlocks = 1U << 24,      // may wait
    kOneGroup = 1U << 25,    // its two keys have to be in one group
    kPortions = 1U << 26,    // a coroutine that sends its arguments in batches, not in one request each
    kLooksFirst = 1U << 27,  // a write whose first round of requests either completes it or has no effect
    kIsolated = 1U << 28,    // its coroutine runs only inside a transaction or script
    kRead = kReadOnly | kFast,
    kFastWrite = kWrite | kFast,
  };

  const char* name;  // lower case
  int arity;         // includes the name; -n means at least n
  uint32_t flags;
  // The keys at fixed positions, or 0. A negative last_key counts from the end. A command that has other
  // keys, or writes only some of its keys, needs an entry in key_specs.cc.
  int first_key, last_key, key_step;
  const char* group;
  const char* summary;
  void (*run)(Call& call);
  Routine (*routine)(Conversation& conversation, const Node& node);
  std::span<const Subcommand> subcommands = {};
  uint16_t number = 0;  // the command's index in all_commands()
  EntryKind entry = EntryKind::none;
  std::span<const KeySpec> keys = {};  // all_commands() fills this in
};

std::span<const Command> all_commands();  // sorted by name
// Looks up a command, ignoring case. Returns nullptr if the command is not supported.
const Command* find_command(BytesView name);
// Returns why Atoll does not support a Redis command, or nullptr if Redis has no such command either.
const char* why_not_offered(BytesView name);
// These return the errors for an unknown command and a wrong argument count. Unsupported Redis commands avoid
// the prefix ERR, because some libraries turn it into `false`, which their callers mistake for a result.
std::string unknown_command(const std::vector<BytesView>& words, bool is_queued);
std::string wrong_arity(BytesView name);
// Returns an error if a multi-key command names a key that is too long or reserved for the cluster. The
// command then runs for none of its keys. For a script, this returns the result of script_fault().
std::optional<std::string> unfit_key(const Command& command, const std::vector<BytesView>& words,
                                     uint8_t database, const Node* node = nullptr);
// Returns the keys that a command names. Key positions beyond its last argument are ignored.
std::vector<BytesView> keys_of(const Command& command, std::span<const BytesView> words);
// Returns the error for an EVAL or similar command that no node can run, such as a script on two groups.
std::optional<std::string> script_fault(const Command& command, const std::vector<BytesView>& words,
                                        uint8_t database, const Node* node);
// Returns the error for keys that are not in one group. It says `what` is wrong, and names both remedies.
std::string cross_slot(BytesView what);
// Returns the same keys with their databases. `database` is that of the connection.
std::vector<KeyView> keys_in(uint8_t database, const Command& command, std::span<const BytesView> words);
// Returns whether the command's first argument is its only key, whatever its other arguments are.
constexpr bool has_one_key(const Command& command) {
  return command.first_key == 1 && command.last_key == 1 && command.keys.size() == 1;
}
// Returns whether the positions of the command's keys depend on the values of its arguments.
constexpr bool has_movable_keys(const Command& command) {
  return !command.keys.empty() &&
         (command.keys.back().keyword != nullptr || command.keys.back().find == KeySpec::Find::counted);
}
constexpr bool may_name_several_keys(const Command& command) {
  return command.last_key != command.first_key || has_movable_keys(command);
}
// Returns whether the command may write the key at index `place` of keys_of().
constexpr bool writes_key_at(const Command& command, size_t place) {
  return (command.flags & Command::kWrite) != 0 &&
         (command.keys.empty() ||
          ((place == 0 ? command.keys.front() : command.keys.back()).use & KeySpec::kRO) == 0);
}
// Returns cross_slot() for something that needs keys of one group. `what` is the subject of its sentence.
std::string across_groups(BytesView what, const Placement& placement);
inline bool is_named(const Command& command, std::initializer_list<BytesView> names) {
  return std::ranges::find(names, BytesView(command.name)) != names.end();
}
// Returns whether a command or subcommand of this arity accepts `words` arguments, including its name.
constexpr bool takes(int arity, size_t words) {
  const auto count = static_cast<int>(words);
  return arity >= 0 ? count == arity : count >= -arity;
}

// -- for handlers
inline bool is_at_cluster_port(const Conversation& c) {
  return c.session != nullptr && c.session->endpoint.is_cluster_port;
}
region::Request request_of(region::Op op, BytesView key);
region::Request request_to_end_wait(uint64_t connection, region::WaitEnd how);
inline void add_args(region::Request& request, const Words<BytesView>& words) {
  request.args.assign(words.begin(), words.end());
}
// Handles every command whose arguments after the key are passed unchanged to its operation.
template <Op kOp, Render kRender, int64_t kOption = 0>
void plain(Call& call) {
  Request request = request_of(kOp, call.words[1]);
  add_args(request, call.words.from(2));
  call.ask(std::move(request), kRender, kOption);
}
// Returns the request of an operation that draws `count` members at random.
Request random_members(Op op, BytesView key, int64_t count, Prng& random);
// Returns an error for a name that unfit_key() leaves to the node. A transaction has to know it in advance.
std::optional<std::string> unfit_for_transaction(const Command& command, const std::vector<BytesView>& words,
                                                 uint8_t database, const Node& node);
bool equals(BytesView word, const char* option);  // ignores the case of `word`
Bytes lower(BytesView word);
// Parses an integer as Redis does: decimal, without spaces, a plus sign or leading zeros.
std::optional<int64_t> parse_number(BytesView word);
// The Redis version whose behaviour Atoll follows. Some client libraries check this version.
inline constexpr const char* kRedisVersion = "7.0.15";
// Errors about Atoll's own limits have this prefix instead of ERR; unknown_command() explains why.
inline constexpr const char* kTooLarge = "TOOLARGE ";
inline constexpr const char* kNotANumber = "ERR value is not an integer or out of range";
inline constexpr int64_t kRepeatedMax = 1 << 20;  // the limit for random draws with repetition
inline constexpr const char* kCountOutOfRange =
    "TOOLARGE value is out of range, value must between -1048576 and 9223372036854775807";
inline constexpr const char* kTooManyAgain =
    "TOOLARGE so many at random are larger than 64 MiB together; ask for fewer at once";
inline constexpr const char* kNoRoomForCommands =
    "this node's buffer for commands in flight is full; try again soon";
inline constexpr const char* kFollowsFailedWrite =
    "not carried out, because an earlier write of this pipeline has failed, and this command may refer to it";
inline constexpr const char* kSyntax = "ERR syntax error";
Bytes random_place(Prng& random);
// A client name must be printable and have no spaces, because CLIENT INFO separates fields with spaces.
bool is_client_name(BytesView name);
inline constexpr const char* kBadClientName =
    "ERR Client names cannot contain spaces, newlines or special characters.";

}  // namespace atolldb::resp
